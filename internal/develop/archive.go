package develop

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/dhow-project/dhow/runtime"
)

// maxBuffered is the size up to which a file is read before it is written, so that the
// archive has it whole, whatever happens to the file meanwhile.
const maxBuffered = 8 << 20

// Pack writes files as they are now, as an archive for the root of a container.
// What is gone is an entry too, which removes it there. Of directories only empty
// ones are written: the others come with their files, and whatever leads there in
// the container, such as a link, stays. skipped is told of what cannot be read.
func Pack(w io.Writer, files []File, skipped func(error)) error {
	tw := tar.NewWriter(w)
	for _, f := range slices.Backward(files) { // what is in a directory before the directory
		if _, err := os.Lstat(f.Host); gone(err) {
			if err := tw.WriteHeader(&tar.Header{Typeflag: runtime.ArchiveRemoved, Name: inside(f)}); err != nil {
				return err
			}
		}
	}
	for _, f := range files {
		var unread *fs.PathError
		switch err := packFile(tw, f); {
		case err == nil, gone(err): // since the first look: that is another change
		case errors.As(err, &unread):
			skipped(err)
		default:
			return err
		}
	}
	return tw.Close()
}

func gone(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) }

func inside(f File) string { return strings.TrimPrefix(f.Target, "/") }

func packFile(tw *tar.Writer, f File) error {
	fi, err := os.Lstat(f.Host)
	if err != nil {
		return err
	}
	link := ""
	switch {
	case fi.Mode()&fs.ModeSymlink != 0:
		if link, err = os.Readlink(f.Host); err != nil {
			return err
		}
	case fi.IsDir():
		if list, err := os.ReadDir(f.Host); err != nil || len(list) > 0 {
			return err
		}
	case !fi.Mode().IsRegular(): // sockets and pipes belong to programs of this machine
		return nil
	}
	h, err := tar.FileInfoHeader(fi, link)
	if err != nil {
		return err
	}
	h.Name, h.Uid, h.Gid, h.Uname, h.Gname = inside(f), 0, 0, "", "" // users of this machine mean nothing there
	if !fi.Mode().IsRegular() {
		return tw.WriteHeader(h)
	}
	file, err := os.Open(f.Host)
	if err != nil {
		return err
	}
	defer file.Close()
	if h.Size > maxBuffered {
		return packLarge(tw, h, file)
	}
	data, err := io.ReadAll(io.LimitReader(file, 2*maxBuffered))
	if err != nil {
		return err
	}
	h.Size = int64(len(data))
	if err := tw.WriteHeader(h); err != nil {
		return err
	}
	_, err = io.Copy(tw, bytes.NewReader(data))
	return err
}

// packLarge writes as much as the header says, also when the file has become
// shorter: that is a change of its own, and the next archive has it right.
func packLarge(tw *tar.Writer, h *tar.Header, file io.Reader) error {
	if err := tw.WriteHeader(h); err != nil {
		return err
	}
	n, err := io.Copy(tw, io.LimitReader(file, h.Size))
	if err != nil {
		return fmt.Errorf("pack %s: %v", h.Name, err) //nolint:errorlint // no PathError: the archive is broken
	}
	_, err = io.CopyN(tw, zeros{}, h.Size-n)
	return err
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}
