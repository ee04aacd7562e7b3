package classic

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/distribution/reference"
	control "github.com/moby/buildkit/api/services/control"
	"github.com/moby/buildkit/client"
	"github.com/moby/buildkit/identity"
	"github.com/moby/buildkit/session"
	"github.com/tonistiigi/fsutil"
)

// fromBody builds for a client that knows nothing of BuildKit.
func (b *builder) fromBody(ctx context.Context, c *client.Client, req *request, r *http.Request, out *stream) error {
	opt := client.SolveOpt{
		Frontend: "dockerfile.v0", FrontendAttrs: req.attrs, Exports: []client.ExportEntry{req.export}, AllowedEntitlements: req.allowed,
		Session: []session.Attachable{readLogins(r.Header.Get("X-Registry-Config"))},
	}
	for _, image := range req.caches {
		opt.CacheImports = append(opt.CacheImports, client.CacheOptionsEntry{Type: "registry", Attrs: map[string]string{"ref": image}})
	}
	output := newProgress(nil, nil)
	if req.remote != "" {
		req.attrs["context"] = req.remote
	} else {
		files, err := spool(r.Body, b.dir)
		if err != nil {
			return err
		}
		defer files.Close() //nolint:errcheck // nobody has written to it since
		dockerfile, err := files.dockerfile(req.dockerfile)
		if err != nil {
			return err
		}
		output = newProgress(steps(dockerfile))
		// What has the same content may be changed into it: times are no measure, as many clients set them all to the same.
		opt.SharedKey = "archive:" + files.key
		opt.LocalMounts = map[string]fsutil.FS{"context": files, "dockerfile": files}
	}
	status := make(chan *client.SolveStatus)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for s := range status {
			out.text(output.next(s))
			for _, m := range output.pulls(s) {
				out.progress(m)
			}
		}
	}()
	resp, err := c.Solve(ctx, nil, opt, status)
	<-ended
	if err != nil {
		return err
	}
	out.text(output.finish())
	out.result(imageID(resp.ExporterResponse), req.tags)
	return nil
}

// dockerfile opens the Dockerfile. BuildKit, too, takes one in small letters for the usual one.
func (a *archive) dockerfile(name string) (io.Reader, error) {
	f, err := a.Open(name)
	if err != nil && name == "Dockerfile" {
		f, err = a.Open("dockerfile")
	}
	if err != nil {
		return nil, badRequest("Cannot locate specified Dockerfile: %s", name)
	}
	return f, nil
}

// imageID returns the ID that this daemon knows an image by.
func imageID(exported map[string]string) string {
	if id := exported["containerimage.config.digest"]; id != "" {
		return id
	}
	return exported["containerimage.digest"]
}

// result ends the answer of a build that succeeded.
func (s *stream) result(id string, tags []string) {
	if s.quiet {
		s.quiet = false
		s.text(id + "\n")
		return
	}
	if id != "" {
		s.send(message{Aux: map[string]string{"ID": id}})
		s.text("Successfully built " + short(id) + "\n")
	}
	for _, t := range tags {
		if name, err := reference.ParseNormalizedNamed(t); err == nil {
			t = reference.FamiliarString(name)
		}
		s.text("Successfully tagged " + t + "\n")
	}
}

// forSession builds for docker before it had buildx: it offers context, secrets
// and logins in a session of its own, and draws BuildKit's progress itself.
func forSession(ctx context.Context, c *client.Client, req *request, out *stream) error {
	if req.remote != "" && req.remote != clientSession {
		req.attrs["context"] = req.remote
	}
	ref := identity.NewID()
	if len(req.caches) > 0 {
		req.attrs["cache-from"] = strings.Join(req.caches, ",")
	}
	solve := &control.SolveRequest{
		Ref: ref, Session: req.session, Frontend: "dockerfile.v0", FrontendAttrs: req.attrs, Cache: &control.CacheOptions{}, Entitlements: req.allowed,
		ExporterDeprecated: req.export.Type, ExporterAttrsDeprecated: req.export.Attrs,
	}
	if req.export.Type != "" {
		solve.Exporters = []*control.Exporter{{Type: req.export.Type, Attrs: req.export.Attrs}}
	}
	traced := make(chan error, 1)
	go func() { traced <- trace(ctx, c, ref, out) }()
	resp, err := c.ControlClient().Solve(ctx, solve)
	lost := <-traced
	if err == nil {
		err = lost
	}
	if err != nil {
		return err
	}
	id := imageID(resp.ExporterResponse)
	if req.quiet {
		out.result(id, nil)
	} else if id != "" {
		out.send(message{ID: "moby.image.id", Aux: map[string]string{"ID": id}})
	}
	return nil
}

// trace passes BuildKit's progress on as it is.
func trace(ctx context.Context, c *client.Client, ref string, out *stream) error {
	status, err := c.ControlClient().Status(ctx, &control.StatusRequest{Ref: ref})
	if err != nil {
		return err
	}
	for {
		s, err := status.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		data, err := s.MarshalVT()
		if err != nil {
			return err
		}
		if !out.quiet {
			out.send(message{ID: "moby.buildkit.trace", Aux: data})
		}
	}
}
