package marker

import (
	"os"
	"path/filepath"
	"testing"
)

func TestCheck(t *testing.T) {
	const mounted = "/proc"
	unmounted := t.TempDir()
	for name, c := range map[string]struct {
		cluster, mount, content string
		refused                 bool
	}{
		"member, directory is missing":           {"c", "", "", true},
		"member, new disk":                       {"c", mounted, "lost+found", true},
		"member, other data under a mount point": {"c", unmounted, "engine", true},
		"member, data was moved off its disk":    {"c", unmounted, "node/member.json", false},
		"member, killed while it left":           {"c", mounted, "engine", false},
		"single, disk is not mounted":            {"", unmounted, ".", true},
		"single, directory was wiped":            {"", mounted, "", false},
		"single, data was moved off its disk":    {"", unmounted, "engine", false},
	} {
		t.Run(name, func(t *testing.T) {
			markers, data := Dir(filepath.Join(t.TempDir(), "markers")), filepath.Join(t.TempDir(), "data")
			if c.content != "" {
				must(t, os.MkdirAll(filepath.Join(data, c.content), 0o700))
			}
			must(t, markers.Remove(data))
			must(t, markers.Write(Marker{DataDir: data, Socket: "/socket", Cluster: c.cluster, Mount: c.mount}))
			for _, err := range []error{markers.Check(data), markers.CheckSocket("/socket")} {
				if (err != nil) != c.refused {
					t.Errorf("got %v, want refused: %t", err, c.refused)
				}
			}
			must(t, markers.Check(data+"2"))
			must(t, markers.CheckSocket("/other"))
			must(t, markers.Remove(data))
			must(t, markers.Check(data))
		})
	}
}

func TestMountOfFollowsLinks(t *testing.T) {
	link := filepath.Join(t.TempDir(), "data")
	must(t, os.Symlink("/proc/self/fd", link))
	if got := MountOf(link); got != "/proc" {
		t.Errorf("got %q", got)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
