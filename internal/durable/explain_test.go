package durable

import (
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"
)

func TestExplain(t *testing.T) {
	data, other := t.TempDir(), t.TempDir()
	if err := Reserve(data); err != nil {
		t.Fatal(err)
	}
	for want, cause := range map[string]error{
		"the disk of " + data + " is full on ":  &fs.PathError{Op: "write", Path: data + "/gone/file", Err: syscall.ENOSPC},
		"the disk of " + other + " is full on ": &fs.PathError{Op: "write", Path: other + "/file", Err: syscall.EDQUOT},
		"save: write":                           &fs.PathError{Op: "write", Path: data + "/file", Err: syscall.EIO},
		"save: no space":                        syscall.ENOSPC,
	} {
		err := fmt.Errorf("save: %w", cause)
		if got := Explain(err); !strings.HasPrefix(got, want) || !strings.HasSuffix(got, err.Error()) {
			t.Errorf("got %q, want %q first", got, want)
		}
	}
}
