package logs

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/runtime/shim/logs/record"
)

func TestSinceAfterTheClockJumped(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	w := open(t, Config{Path: path, MaxSize: 100, MaxFiles: 10})
	for i, at := range []time.Duration{0, time.Hour, -time.Hour, time.Second} {
		w.Write(record.Stdout, []byte{"abcd"[i], '\n'}, epoch.Add(at))
	}
	w.Close(epoch)
	for since, want := range map[time.Duration]string{
		1: "bcd", time.Hour + 1: "cd", -time.Hour + 1: "d", time.Second + 1: "", // resumed after a line
		-time.Minute: "abd", time.Minute: "b", 2 * time.Hour: "",
	} {
		o := all(-1)
		o.Since = epoch.Add(since)
		if got := strings.ReplaceAll(read(t, path, o), "\n", ""); got != want {
			t.Errorf("since %s: %q, want %q", since, got, want)
		}
	}
}

func TestResumeSkipsAllOfALongLine(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	w := open(t, Config{Path: path})
	w.Write(record.Stdout, []byte(strings.Repeat("x", record.MaxContent+1)), epoch)
	w.Write(record.Stdout, []byte("end\nnext\n"), epoch.Add(time.Second))
	w.Close(epoch)
	o := all(-1)
	o.Since = epoch.Add(1)
	if got := read(t, path, o); got != "next\n" {
		t.Errorf("%.40q", got)
	}
}

func TestReadingThePastEndsWhileTheLogGrows(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	w := open(t, Config{Path: path})
	defer w.Close(epoch)
	w.Write(record.Stdout, []byte("a\n"), epoch)
	err := Read(t.Context(), path, all(-1), func(e runtime.LogEntry) error {
		if string(e.Line) != "a\n" {
			t.Fatalf("read %q", e.Line)
		}
		w.Write(record.Stdout, []byte("b\n"), epoch)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
