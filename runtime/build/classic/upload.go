package classic

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"

	"github.com/moby/buildkit/client"
	"github.com/moby/buildkit/session"
	"github.com/moby/buildkit/session/filesync"
	"github.com/moby/buildkit/session/grpchijack"
)

// uploadRequest marks two requests of one client: the build that waits for an
// archive, and the one that brings it. So docker builds from its standard input
// when it has a session and no buildx.
const uploadRequest = "upload-request"

// uploads pairs each upload with its build.
type uploads struct {
	mu   sync.Mutex
	byID map[string]chan *archive // guarded by mu
}

func (u *uploads) of(id string) chan *archive {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byID[id] == nil {
		u.byID[id] = make(chan *archive)
	}
	return u.byID[id]
}

func (u *uploads) forget(id string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.byID, id)
}

// upload hands the body to the build that waits for it, or will.
func (b *builder) upload(w http.ResponseWriter, r *http.Request, id string) {
	files, err := spool(r.Body, b.dir)
	if err != nil {
		writeError(w, err)
		return
	}
	select {
	case b.uploads.of(id) <- files:
		answer(w, struct{}{})
	case <-r.Context().Done():
		b.uploads.forget(id)
		_ = files.Close() // nobody has written to it since
	}
}

// uploaded waits for the archive of a build and offers it to BuildKit, in a
// session beside the client's own.
func (b *builder) uploaded(ctx context.Context, c *client.Client, req *request) (func(), error) {
	defer b.uploads.forget(req.id)
	select {
	case files := <-b.uploads.of(req.id):
		s, err := session.NewSession(ctx, "archive:"+files.key)
		if err != nil {
			return nil, errors.Join(err, files.Close())
		}
		s.Allow(filesync.NewFSSyncProvider(filesync.StaticDirSource{"context": files, "dockerfile": files}))
		var running sync.WaitGroup
		running.Go(func() { _ = s.Run(ctx, grpchijack.Dialer(c.ControlClient())) }) // if it fails, so does the build
		for _, name := range []string{"context", "dockerfile"} {
			req.attrs["local-sessionid:"+name] = s.ID()
		}
		return func() { _ = s.Close(); running.Wait(); _ = files.Close() }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// uploadFor returns the build that a request brings an archive for.
func uploadFor(req *request) (string, bool) { return strings.CutPrefix(req.id, uploadRequest+":") }
