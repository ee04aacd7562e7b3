package scenario

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dhow-project/dhow/tests/netlab"
)

func TestInterruptedBackupsResumeTheirContainers(t *testing.T) {
	t.Parallel()
	s := Scenario(t, "whatever interrupts a backup or restore, the containers go on and no part of a backup or volume is left", "busybox:latest")
	s.Compose(`
name: cut
services:
  app: {image: busybox, command: [sleep, "1000"], stop_signal: SIGKILL, volumes: ["data:/d"]}
volumes: {data: {}}
`)
	s.Run("up", "-d", "--wait")
	s.sh("app", "echo precious > /d/f; for i in 1 2 3 4 5 6; do head -c 50000000 /dev/urandom > /d/big$i; done")
	work := t.TempDir()
	repo := filepath.Join(work, "repo")

	busy := func(want string, args ...string) (done chan netlab.Result) {
		t.Helper()
		done = make(chan netlab.Result, 1)
		go func() { done <- s.TryIn(args...) }()
		s.Until("the container is "+want, func() error {
			if got := s.inspect("cut-app-1").State.Status; got != want {
				return fmt.Errorf("it is %s", got)
			}
			return nil
		})
		return done
	}
	whole := func(backups int) {
		t.Helper()
		s.Until("the container runs", func() error {
			if got := s.inspect("cut-app-1").State.Status; got != "running" {
				return fmt.Errorf("it is %s", got)
			}
			return nil
		})
		if got := s.sh("app", "cat /d/f; ls /d | wc -l"); got != "precious\n7\n" {
			t.Errorf("content: %q", got)
		}
		if _, err := os.Stat(repo); err == nil {
			if out := s.Run("volume", "backups", "--from", repo, "-q"); len(strings.Fields(out)) != backups {
				t.Errorf("backups: %s", out)
			}
		}
	}
	for _, mode := range []struct{ flag, state string }{{"pause", "paused"}, {"stop", "exited"}} {
		s.Step("the daemon is killed while containers are to "+mode.flag, func() {
			done := busy(mode.state, "volume", "backup", "cut_data", "--to", repo, "--users", mode.flag)
			s.Kill()
			if r := <-done; r.Code == 0 {
				t.Error("the command succeeded")
			}
			s.Start()
			whole(0)
		})
	}
	s.Step("the daemon is told to end: the container goes on before it does", func() {
		done := busy("paused", "volume", "backup", "cut_data", "--to", repo)
		s.Stop()
		if r := <-done; r.Code == 0 {
			t.Error("the command succeeded")
		}
		if left, _ := os.ReadDir(filepath.Join(s.DataDir, "backup-journal")); len(left) != 0 {
			t.Errorf("for the next daemon to resume: %v", left)
		}
		s.Start()
		whole(0)
	})
	s.Step("the client is killed: the backup is given up and the container goes on", func() {
		cmd := s.Background("volume", "backup", "cut_data", "--to", repo)
		s.Until("the container is paused", func() error {
			if got := s.inspect("cut-app-1").State.Status; got != "paused" {
				return fmt.Errorf("it is %s", got)
			}
			return nil
		})
		if err := cmd.Process.Kill(); err != nil {
			t.Fatal(err)
		}
		_ = cmd.Wait() // killed
		whole(0)
	})
	pipe := filepath.Join(work, "pipe")
	if err := unix.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	// exporting begins an export that goes on as the pipe is read.
	exporting := func() (r *os.File, done chan netlab.Result) {
		t.Helper()
		done = make(chan netlab.Result, 1)
		go func() { done <- s.TryIn("volume", "export", "cut_data", "-o", pipe) }()
		r, err := os.Open(pipe)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { r.Close() })
		if _, err := io.CopyN(io.Discard, r, 1<<20); err != nil { // the rest stays where it is for now
			t.Fatal(err)
		}
		s.status("cut-app-1", "paused")
		return r, done
	}
	s.Step("the machine goes down: nobody writes under a backup that says it is whole", func() {
		r, exported := exporting()
		s.Run("system", "shutdown", "--force")
		if _, err := io.Copy(io.Discard, r); err != nil {
			t.Fatal(err)
		}
		if r := <-exported; r.Code == 0 {
			t.Error("the export succeeded")
		}
		s.Kill()
		s.Start()
		s.Run("up", "-d", "--wait")
		whole(0)
	})
	s.Step("who would write during a backup waits for its last byte, and says so", func() {
		s.Run("run", "-d", "--name", "late", "app", "sleep", "1000")
		s.API("POST", "/containers/late/stop?t=0", nil)
		r, exported := exporting()
		others := make(chan netlab.Result, 2)
		go func() { others <- s.TryIn("run", "--rm", "-T", "app", "sh", "-c", "date > /d/new") }()
		go func() { others <- s.TryIn("restart", "app") }()
		late := make(chan struct{})
		go func() {
			defer close(late)
			s.API("POST", "/containers/late/start", nil) // a person had stopped it before the backup
		}()
		s.Until("the start waits", func() error {
			if why := s.inspect("late").State.Error; !strings.Contains(why, "waits for volume cut_data") {
				return fmt.Errorf("it says %q", why)
			}
			return nil
		})
		s.Until("ps says why the restart waits", func() error {
			if out := s.Run("ps", "-a"); !strings.Contains(out, "waits for volume cut_data, which is being backed up") {
				return fmt.Errorf("ps: %s", out)
			}
			return nil
		})
		s.status("cut-app-1", "paused")
		if _, err := os.Stat(filepath.Join(s.DataDir, "volumes/cut_data/_data/new")); err == nil {
			t.Error("written in the middle of the backup")
		}
		if _, err := io.Copy(io.Discard, r); err != nil {
			t.Fatal(err)
		}
		for _, done := range []chan netlab.Result{exported, others, others} {
			if r := <-done; r.Code != 0 {
				t.Error(r.Err())
			}
		}
		<-late
		s.status("late", "running")
		s.API("DELETE", "/containers/late?force=1", nil)
		s.sh("app", "rm /d/new")
	})
	s.Step("a backup after all of this", func() {
		s.Run("volume", "backup", "cut_data", "--to", repo)
		whole(1)
		s.Run("volume", "verify", "--from", repo, "cut_data")
	})
	s.Step("the daemon is killed during a restore: the volume is as before, or as in the backup", func() {
		s.sh("app", "echo changed > /d/f")
		done := make(chan netlab.Result, 1)
		go func() { done <- s.TryIn("volume", "restore", "--from", repo, "cut_data") }()
		s.Until("the restore has begun", func() error {
			if found, _ := filepath.Glob(filepath.Join(s.DataDir, "volumes", "cut_data", "*")); len(found) < 3 {
				return fmt.Errorf("nothing is staged: %v", found)
			}
			return nil
		})
		s.Kill()
		<-done
		s.Start()
		s.Until("the container runs", func() error { return s.TryIn("exec", "-T", "app", "true").Err() })
		if got := s.sh("app", "cat /d/f; ls /d | wc -l"); got != "changed\n7\n" && got != "precious\n7\n" {
			t.Errorf("content: %q", got)
		}
		if found, _ := filepath.Glob(filepath.Join(s.DataDir, "volumes", "cut_data", "*")); len(found) != 2 {
			t.Errorf("left of the restore: %v", found)
		}
	})
	s.Run("down", "-v")
	s.Clean()
}

func TestFullDiskDuringRestore(t *testing.T) {
	t.Parallel()
	s := &S{T: t, Dir: t.TempDir()}
	t.Log("a restore that does not fit changes nothing and leaves nothing; with room it works")
	if testing.Short() {
		t.Skip("NOT RUN: scenarios are not short")
	}
	disk := s.tmpfs(56 << 20) // the daemon keeps a few for itself
	s.Host = netlab.New(t).HostOn(filepath.Join(disk, "data"))
	s.Run("volume", "create", "v")
	if r := s.Exec("sh", "-c", "head -c 20000000 /dev/urandom > "+s.DataDir+"/volumes/v/_data/big; echo old > "+s.DataDir+"/volumes/v/_data/f"); r.Code != 0 {
		t.Fatal(r.Err())
	}
	repo := filepath.Join(t.TempDir(), "repo")
	s.Run("volume", "backup", "v", "--to", repo)
	before := s.content("v")
	if r := s.Exec("sh", "-c", "head -c 20000000 /dev/urandom > "+disk+"/filler"); r.Code != 0 {
		t.Fatal(r.Err())
	}
	used := s.Exec("df", "--output=used", disk).Stdout
	s.Step("in place and as new", func() {
		s.Refused([]string{"volume", "restore", "--from", repo, "v"}, "no space left")
		s.Refused([]string{"volume", "restore", "--from", repo, "v", "--as", "w"}, "no space left")
		if got := s.content("v"); got != before {
			t.Errorf("the volume changed: %s", got)
		}
		if got := s.volumeNames(); len(got) != 1 {
			t.Errorf("volumes: %v", got)
		}
		if now := s.Exec("df", "--output=used", disk).Stdout; strings.Fields(now)[1][:3] != strings.Fields(used)[1][:3] {
			t.Errorf("used before %s, now %s", used, now)
		}
	})
	s.Step("after space was freed", func() {
		if err := os.Remove(filepath.Join(disk, "filler")); err != nil {
			t.Fatal(err)
		}
		s.Run("volume", "restore", "--from", repo, "v", "--as", "w")
		s.Run("volume", "rm", "v", "w")
	})
}
