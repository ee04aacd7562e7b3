package develop

import (
	"archive/tar"
	"bytes"
	"context"
	"io"
	"os"
)

// lacks is what a new container lacks of an order. Its image may have been built
// from the same files: then it need not be restarted. Without consequences nothing
// is asked, as files that are there do no harm.
func (s *Session) lacks(ctx context.Context, c Container, o Order) Order {
	if !o.Restart && len(o.Exec) == 0 {
		return o
	}
	for _, f := range o.Files {
		if !s.has(ctx, c, f) {
			return o
		}
	}
	return Order{}
}

// has says whether a container has a file as it is here.
func (s *Session) has(ctx context.Context, c Container, f File) bool {
	fi, err := os.Stat(f.Host)
	if err == nil && fi.IsDir() {
		return true // it comes with its files
	}
	r, readErr := s.Daemon.Read(ctx, c.ID, f.Target)
	if readErr != nil {
		return s.Daemon.Gone(readErr) && gone(err)
	}
	defer r.Close()
	if err != nil || fi.Size() > maxBuffered {
		return false
	}
	here, err := os.ReadFile(f.Host)
	if err != nil {
		return false
	}
	tr := tar.NewReader(r)
	if _, err := tr.Next(); err != nil {
		return false
	}
	there, err := io.ReadAll(io.LimitReader(tr, 2*maxBuffered))
	return err == nil && bytes.Equal(here, there)
}
