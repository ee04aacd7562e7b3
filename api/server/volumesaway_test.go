package server

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/volumes"
)

// keep makes a volume with a file on a node; "app" uses it.
func (m *member) keep(t *testing.T, name, content string) {
	t.Helper()
	v, err := m.volumes.Create(context.Background(), volumes.Spec{Name: name, Labels: map[string]string{"a": "b"}})
	if err == nil {
		err = os.WriteFile(v.Mountpoint+"/file", []byte(content), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// kept is the file's content; "" without the volume.
func (m *member) kept(name string) string {
	v, err := m.volumes.Inspect(context.Background(), name)
	if errors.Is(err, runtime.ErrNotFound) {
		return ""
	}
	data, err := os.ReadFile(v.Mountpoint + "/file")
	return fmt.Sprint(string(data), map[bool]string{true: " " + fmt.Sprint(err)}[err != nil])
}

// wants sends a request and checks status and a part of the answer.
func (m *member) wants(t *testing.T, method, path, node, body string, status int, part string) string {
	t.Helper()
	req, err := http.NewRequest(method, "http://d"+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if node != "" {
		req.Header.Set(api.NodeHeader, node)
	}
	resp, err := m.client().Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != status || !strings.Contains(string(data), part) {
		t.Errorf("%s: %s %s: %s, want %d with %q: %.300s %v", m.id, method, path, resp.Status, status, part, data, err)
	}
	return string(data)
}

// Volume commands work on the volume's own node; repository and file are where
// the command is typed.
func TestVolumesFromAnyNode(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("SKIPPED: needs root for owners and mounts")
	}
	f := newFleet(t, 3)
	one, two, three := f.nodes[0], f.nodes[1], f.nodes[2]
	two.keep(t, "db", "good")
	if _, err := two.volumes.Prepare(t.Context(), "app", []stack.Mount{{Type: stack.MountVolume, Source: "db", Target: "/data"}}, ""); err != nil {
		t.Fatal(err)
	}
	v, err := two.volumes.Inspect(t.Context(), "db")
	if err == nil {
		err = unix.Mknod(v.Mountpoint+"/socket", unix.S_IFSOCK|0o600, 0) // cannot be kept
	}
	if err != nil {
		t.Fatal(err)
	}
	repo := t.TempDir() + "/repo"
	saved := three.wants(t, "POST", "/dhow/v1/volumes/db/backup", "", `{"to":"`+repo+`"}`, 200, `"node":"host2"`)
	resp, err := three.client().Get("http://d/dhow/v1/volumes/db/export?mode=live")
	if err != nil {
		t.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, resp.Body)
	_ = resp.Body.Close()
	if list := api.Warnings(resp.Trailer); len(list) != 1 || !strings.Contains(list[0], "socket") || !strings.Contains(saved, list[0]) {
		t.Errorf("warnings of an export: %q, of a backup: %s", list, saved)
	}
	if got := two.users.Log(); !slices.Equal(got, []string{"pause app", "unpause app"}) || len(three.users.Log()) > 0 {
		t.Errorf("on the volume's node: %v; where it was typed: %v", got, three.users.Log())
	}
	archive := one.wants(t, "GET", "/dhow/v1/volumes/db/export", "", "", 200, "")
	two.keep(t, "db", "bad")
	one.wants(t, "POST", "/dhow/v1/backups/restore", "", `{"from":"`+repo+`","name":"db"}`, 200, `"node":"host2"`)
	if got := two.kept("db") + one.kept("db"); got != "good" {
		t.Errorf("restored: %q", got)
	}
	two.keep(t, "db", "bad")
	three.wants(t, "POST", "/dhow/v1/volumes/db/import", "", archive, 200, `"node":"host2"`)
	if got := two.kept("db") + three.kept("db"); got != "good" {
		t.Errorf("imported: %q", got)
	}

	// What exists nowhere is made where it is typed, or where a person says; the managers know it then.
	three.wants(t, "POST", "/dhow/v1/volumes/new/import", "", archive, 200, `"volume":"new"`)
	one.wants(t, "POST", "/dhow/v1/backups/restore", "", `{"from":"`+repo+`","name":"db","as":"copy","node":"host3"}`, 200, `"node":"host3"`)
	if got := three.kept("new") + three.kept("copy"); got != "goodgood" || f.stacks.VolumeNode("new") != "node3" || f.stacks.VolumeNode("copy") != "node3" {
		t.Errorf("%q on host3, bound to %q and %q", got, f.stacks.VolumeNode("new"), f.stacks.VolumeNode("copy"))
	}
	two.wants(t, "POST", "/dhow/v1/backups/restore", "", `{"from":"`+repo+`","name":"db","as":"copy"}`, 409, "exists")

	// A name that means two volumes.
	one.wants(t, "POST", "/volumes/create", "host1", `{"Name":"new"}`, 201, "new")
	one.wants(t, "POST", "/dhow/v1/volumes/new/backup", "", `{"to":"`+repo+`"}`, 409, "on several nodes: host1, host3 (which services use); say which one with --node")
	two.wants(t, "GET", "/dhow/v1/volumes/new/export", "", "", 409, "host1, host3")
	two.wants(t, "GET", "/dhow/v1/volumes/new/export", "host3", "", 200, "")
	one.wants(t, "DELETE", "/volumes/new?sure=1", "", "", 409, "--node")
	two.wants(t, "DELETE", "/volumes/new", "host1", "", 204, "")
	if got := three.kept("new"); got != "good" || f.stacks.VolumeNode("new") != "node3" {
		t.Errorf("the other one was removed, or forgotten: %q, on %q", got, f.stacks.VolumeNode("new"))
	}

	one.wants(t, "POST", "/volumes/create?sure=1", "", `{"Name":"copy"}`, 201, "copy") // services use that of host3
	f.stacks.bound["lost"] = "removed"
	two.wants(t, "POST", "/volumes/create?sure=1", "", `{"Name":"lost"}`, 201, "lost")
	two.wants(t, "DELETE", "/volumes/lost", "", "", 204, "")
	if got := one.kept("copy") + f.stacks.VolumeNode("lost"); got != "removed" {
		t.Errorf("made by hand: %q", got)
	}
	one.wants(t, "DELETE", "/volumes/lost?force=1&sure=1", "", "", 204, "")
	if got := f.stacks.VolumeNode("lost"); got != "" {
		t.Errorf("a volume that a person gives up is still on %q", got)
	}

	// A node of an older release says so, before anything changes.
	two.old = func(r *http.Request) bool { return strings.HasSuffix(r.URL.Path, "/content") }
	one.wants(t, "POST", "/dhow/v1/backups/restore", "", `{"from":"`+repo+`","name":"db"}`, 501, "node host2 runs an older release")
	one.wants(t, "POST", "/dhow/v1/volumes/db/backup", "", `{"to":"`+repo+`"}`, 200, "")

	// The node is lost: its volume cannot be saved, and is restored here.
	f.mark(f.down, "node2")
	one.wants(t, "POST", "/dhow/v1/volumes/db/backup", "", `{"to":"`+repo+`"}`, 404, "host2 (down)")
	one.wants(t, "POST", "/dhow/v1/backups/restore", "", `{"from":"`+repo+`","name":"db"}`, 200, `"volume":"db"`)
	if got := one.kept("db"); got != "good" || f.stacks.VolumeNode("db") != "node1" {
		t.Errorf("%q, bound to %q", got, f.stacks.VolumeNode("db"))
	}
}

// A node that does not answer and is not held for lost may have the volume.
func TestVolumeOfASilentNodeIsNotMadeAnew(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("SKIPPED: needs root for owners and mounts")
	}
	f := newFleet(t, 2)
	one := f.nodes[0]
	one.keep(t, "db", "good")
	archive := one.wants(t, "GET", "/dhow/v1/volumes/db/export", "", "", 200, "")
	f.mark(f.cut, "node2")
	one.wants(t, "POST", "/dhow/v1/volumes/new/import", "", archive, 503, "node host2 may have volume new")
	one.wants(t, "POST", "/dhow/v1/volumes/new/import", "self", archive, 200, "")
	delete(f.cut, "node2")
	f.nodes[1].closed = true // to a worker, as --worker-requests none wants it
	one.wants(t, "POST", "/dhow/v1/volumes/more/import", "", archive, 200, "")
}

// Containers are not paused for a machine that is gone: a cut network closes no
// connection, and what was sent is never read.
func TestNobodyIsPausedForANodeThatIsGone(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("SKIPPED: needs root for owners and mounts")
	}
	f := newFleet(t, 2)
	one, two := f.nodes[0], f.nodes[1]
	noise := make([]byte, 32<<20) // more than connections hold, and nothing to compress
	_, _ = rand.Read(noise)       // never fails
	two.keep(t, "db", string(noise))
	if _, err := two.volumes.Prepare(t.Context(), "app", []stack.Mount{{Type: stack.MountVolume, Source: "db", Target: "/data"}}, ""); err != nil {
		t.Fatal(err)
	}
	req, _ := http.NewRequestWithContext(t.Context(), "GET", "http://dhow/dhow/v1/volumes/db/export", nil)
	resp, err := one.Transport("node2").RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if got := two.users.State("app"); got != "paused" {
		t.Fatalf("app is %s while its volume is read", got)
	}
	f.mark(f.down, "node1")
	for end := time.Now().Add(10 * time.Second); two.users.State("app") != "running"; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("app stays paused")
		}
	}
}

func TestAnUnconfirmedVolumeIsKeptAndIsAnError(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("SKIPPED: needs root for owners and mounts")
	}
	f := newFleet(t, 2)
	f.stacks.unstored = runtime.ErrNotFound
	one := f.nodes[0]
	one.keep(t, "db", "good")
	archive := one.wants(t, "GET", "/dhow/v1/volumes/db/export", "", "", 200, "")
	one.wants(t, "POST", "/dhow/v1/volumes/new/import", "", archive, 503, "dhow volume adopt new")
	if got := one.kept("new"); got != "good" {
		t.Errorf("imported: %q", got)
	}
	one.wants(t, "POST", "/volumes/create?sure=1", "", `{"Name":"a"}`, 503, "complete on node host1")
	one.wants(t, "POST", "/volumes/create?sure=1", "host2", `{"Name":"b"}`, 503, "complete on node host2")
	one.wants(t, "POST", "/volumes/create", "", `{"Name":"docker"}`, 201, "docker")
}

func TestDownKeepsAnUnusedCopyWhileItsRivalIsDown(t *testing.T) {
	f := newFleet(t, 2)
	f.stacks.copies = []stack.VolumeCopy{{Name: "db", Node: "node1"}, {Name: "db", Node: "node2", Down: true}}
	f.mark(f.down, "node2")
	f.nodes[0].keep(t, "db", "good")
	f.nodes[0].wants(t, "DELETE", "/volumes/db?used=1", "", "", 404, "used no copy")
}
