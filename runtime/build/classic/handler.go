package classic

import (
	"context"
	"errors"
	"net/http"
	"regexp"
	"strings"
	"sync"

	"github.com/moby/buildkit/client"

	"github.com/dhow-project/dhow/runtime/build/hostgateway"
)

// Connect returns a client of the builder.
type Connect func(context.Context) (*client.Client, error)

// Limit returns a cgroup whose members share these limits.
type Limit func(Limits) (string, error)

// Handler answers POST /build, /build/cancel and /build/prune and GET
// /build/cache, with or without the version of the API in front. Contexts lie
// below dir while their build runs.
func Handler(connect Connect, limit Limit, dir string) http.Handler {
	b := &builder{connect: connect, limit: limit, dir: dir, running: map[string]context.CancelFunc{}, uploads: uploads{byID: map[string]chan *archive{}}}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /build", b.build)
	mux.HandleFunc("POST /build/cancel", b.cancel)
	mux.HandleFunc("POST /build/prune", b.prune)
	mux.HandleFunc("GET /build/cache", b.cache)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if v := version.FindString(r.URL.Path); v != "" {
			r = r.Clone(r.Context())
			r.URL.Path = strings.TrimPrefix(r.URL.Path, v)
		}
		mux.ServeHTTP(w, r)
	})
}

var version = regexp.MustCompile(`^/v[0-9]+\.[0-9]+`)

type builder struct {
	connect Connect
	limit   Limit
	dir     string

	mu      sync.Mutex
	running map[string]context.CancelFunc // by the client's ID; guarded by mu

	uploads uploads
}

// build makes an image.
func (b *builder) build(w http.ResponseWriter, r *http.Request) {
	req, err := parse(r.URL.Query())
	if err != nil {
		writeError(w, err)
		return
	}
	if id, ok := uploadFor(req); ok {
		b.upload(w, r, id)
		return
	}
	out := &stream{w: w, quiet: req.quiet}
	ctx, done := b.register(r.Context(), req.id)
	defer done()
	if err := b.make(ctx, req, r, out); err != nil {
		if r.Context().Err() != nil {
			return // nobody reads it
		}
		if ctx.Err() != nil {
			err = errors.New("the build was cancelled")
		}
		out.fail(err)
	}
}

// make builds from the request's body, unless the client has opened a session or named an address.
func (b *builder) make(ctx context.Context, req *request, r *http.Request, out *stream) error {
	c, err := b.connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close() //nolint:errcheck // the build is over
	if err := b.gateway(ctx, c, req); err != nil {
		return err
	}
	if req.limits != (Limits{}) {
		group, err := b.limit(req.limits)
		if err != nil {
			return err
		}
		req.attrs["cgroup-parent"] = group
	}
	if req.session != "" && req.remote == uploadRequest {
		done, err := b.uploaded(ctx, c, req)
		if err != nil {
			return err
		}
		defer done()
		req.remote = ""
	}
	if req.session != "" {
		return forSession(ctx, c, req, out)
	}
	return b.fromBody(ctx, c, req, r, out)
}

// register lets POST /build/cancel end the build.
func (b *builder) register(ctx context.Context, id string) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	if id == "" {
		return ctx, cancel
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.running[id] = cancel
	return ctx, func() {
		cancel()
		b.mu.Lock()
		defer b.mu.Unlock()
		delete(b.running, id)
	}
}

// cancel ends a build. One that is over is no error, as with Docker.
func (b *builder) cancel(w http.ResponseWriter, r *http.Request) {
	id := r.URL.Query().Get("id")
	if id == "" {
		writeError(w, badRequest("build ID not provided"))
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if cancel := b.running[id]; cancel != nil {
		cancel()
	}
	w.WriteHeader(http.StatusOK)
}

// gateway puts the machine's address where an extra host asks for it.
func (b *builder) gateway(ctx context.Context, c *client.Client, req *request) error {
	if !req.gateway {
		return nil
	}
	ip, err := hostgateway.Lookup(ctx, c)
	if err != nil {
		return err
	}
	if ip == "" {
		return badRequest("extra host %s: this machine's address is not known to the builder: give it as a number", hostgateway.Name)
	}
	req.attrs["add-hosts"] = strings.ReplaceAll(req.attrs["add-hosts"], "="+hostgateway.Name, "="+ip)
	return nil
}
