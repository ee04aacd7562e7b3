package durable

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Explain returns err's message for a user. If a full disk caused it, the message
// starts with that, the directory and the machine. ENOSPC without a path is left
// alone, because the kernel also uses it for limits that are not disks.
func Explain(err error) string {
	path := pathOf(err)
	if !Full(err) || !filepath.IsAbs(path) {
		return err.Error()
	}
	where := ""
	if host, err := os.Hostname(); err == nil {
		where = " on " + host
	}
	return fmt.Sprintf("the disk of %s is full%s: %v", dataDirOf(filepath.Dir(path)), where, err)
}

func pathOf(err error) string {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return e.Path
	}
	if e, ok := errors.AsType[*os.LinkError](err); ok {
		return e.New
	}
	return ""
}

// dataDirOf returns the directory with a reserve above dir, if both are on one file
// system. Otherwise it returns dir.
func dataDirOf(dir string) string {
	var below unix.Stat_t
	for at := dir; at != filepath.Dir(at); at = filepath.Dir(at) {
		var st unix.Stat_t
		if unix.Stat(at, &st) != nil {
			continue // the failed operation has cleaned up
		}
		if below.Dev != 0 && below.Dev != st.Dev {
			break
		}
		if unix.Access(filepath.Join(at, reserveDir), unix.F_OK) == nil {
			return at
		}
		below = st
	}
	return dir
}
