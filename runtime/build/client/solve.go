package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"strings"

	bk "github.com/moby/buildkit/client"
	"github.com/moby/buildkit/client/llb"
	"github.com/moby/buildkit/frontend/subrequests/lint"
	"github.com/moby/buildkit/session"
	"github.com/moby/buildkit/session/secrets/secretsprovider"
	"github.com/tonistiigi/fsutil"
	"golang.org/x/sync/errgroup"

	"github.com/dhow-project/dhow/api"
	apiclient "github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/internal/logins"
	"github.com/dhow-project/dhow/runtime/build/hostgateway"
	"github.com/dhow-project/dhow/runtime/image/lend"
	"github.com/dhow-project/dhow/stack"
)

// frontend reads Dockerfiles, in the builder.
const frontend = "dockerfile.v0"

// solver makes the images of one order.
type solver struct {
	order   api.BuildOrder
	daemon  *apiclient.Client
	builder *bk.Client
	screen  *screen
	sources *sources
	logins  *registryLogins
	jobs    map[string]*job
}

// job is one build.
type job struct {
	name   string
	build  stack.Build
	inputs *inputs
	opt    bk.SolveOpt
	secret secretValues
	ssh    map[string]string

	noCache []string // directories of cache_from that hold none

	done  chan struct{} // closed when image is there
	image api.BuiltImage
	lint  lint.LintResults // with check
}

// Solve makes all images of an order at the same time, but those first that
// others begin with. The first build that fails ends the others.
func Solve(ctx context.Context, order api.BuildOrder, out *os.File) (map[string]api.BuiltImage, error) {
	names, err := sortBuilds(order.Builds)
	if err != nil {
		return nil, err
	}
	s := &solver{order: order, logins: &registryLogins{path: logins.Path()}, jobs: map[string]*job{}}
	if err := s.connect(ctx); err != nil {
		return nil, err
	}
	defer s.builder.Close() //nolint:errcheck // what it answered is here
	s.sources = &sources{archives: &archives{}}
	for _, name := range names { // in order: a job offers what those before it do
		if s.jobs[name], err = s.prepare(ctx, name, order.Builds[name]); err != nil {
			return nil, fmt.Errorf("service %s: %w", name, err)
		}
	}
	if order.Check && order.Progress != "rawjson" {
		order.Progress = "quiet" // what is found counts, not how
	}
	if s.screen, err = newScreen(order.Progress, out); err != nil {
		return nil, err
	}
	for name, j := range s.jobs {
		for _, dir := range j.noCache {
			s.screen.warnings[fmt.Sprintf("service %s: there is no cache in %s yet", name, dir)] = true
		}
	}
	for _, line := range unused(s.jobs) {
		s.screen.warnings[line] = true
	}
	images, err := s.run(ctx)
	s.screen.close(out)
	if ctx.Err() != nil {
		return nil, errors.New("the build was interrupted")
	}
	if order.Check && err == nil {
		return nil, s.report(out)
	}
	return images, err
}

// connect reaches the builder, which the daemon starts when it is not there.
func (s *solver) connect(ctx context.Context) error {
	var err error
	if s.daemon, err = apiclient.Dial(s.order.Host); err != nil {
		return err
	}
	// The first connection is made here: gRPC would wrap its error, and try again.
	first, err := s.daemon.Builder(ctx)
	if err != nil {
		return err
	}
	conns := make(chan net.Conn, 1)
	conns <- first
	s.builder, err = bk.New(ctx, "",
		bk.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
			select {
			case c := <-conns:
				return c, nil
			default:
				return s.daemon.Builder(ctx)
			}
		}),
		bk.WithSessionDialer(s.dialSession))
	return err
}

func (s *solver) dialSession(ctx context.Context, _ string, meta map[string][]string) (net.Conn, error) {
	return s.daemon.BuildSession(ctx, meta)
}

// prepare reads what a build needs of this machine, so that what is missing is
// reported before anything is made.
func (s *solver) prepare(ctx context.Context, name string, b stack.Build) (*job, error) {
	j := &job{name: name, build: b, done: make(chan struct{}), ssh: maps.Clone(b.SSH)}
	var err error
	if j.secret, err = readSecrets(b.Secrets); err != nil {
		return nil, err
	}
	if j.inputs, err = s.sources.inputs(name, b); err != nil {
		return nil, err
	}
	gateway, err := s.gateway(ctx, b.ExtraHosts)
	if err != nil {
		return nil, err
	}
	attrs, err := attributes(b, gateway)
	if err != nil {
		return nil, err
	}
	maps.Copy(attrs, j.inputs.attrs)
	j.opt = bk.SolveOpt{
		Frontend:            frontend,
		Internal:            true, // no record with a log for each build: nobody reads them, and each takes time and room
		SharedKey:           key(j.inputs.trees["context"].id),
		FrontendAttrs:       attrs,
		OCIStores:           j.inputs.stores,
		AllowedEntitlements: entitlements(b),
		Exports:             []bk.ExportEntry{{Type: "moby", Attrs: map[string]string{"name": strings.Join(b.Tags, ","), lend.ForStack: "true"}}},
	}
	if d := j.inputs.definition; d != nil {
		j.opt.FrontendInputs = map[string]llb.State{"dockerfile": *d}
	}
	if j.opt.CacheImports, err = caches(b.CacheFrom); err != nil {
		return nil, err
	}
	j.opt.CacheImports, j.noCache = existingCaches(j.opt.CacheImports)
	if j.opt.CacheExports, err = caches(b.CacheTo); err != nil {
		return nil, err
	}
	// Steps of a service that this one begins with are among its own steps.
	for _, from := range j.inputs.linked {
		base := s.jobs[from]
		inherit(j.secret, base.secret)
		inherit(j.inputs.stores, base.inputs.stores)
		if j.ssh == nil {
			j.ssh = map[string]string{}
		}
		inherit(j.ssh, base.ssh)
	}
	keys, err := agents(j.ssh)
	if err != nil {
		return nil, err
	}
	j.opt.Session = []session.Attachable{s.logins, s.sources.archives, secretsprovider.NewSecretProvider(j.secret)}
	if keys != nil {
		j.opt.Session = append(j.opt.Session, keys)
	}
	return j, nil
}

// inherit adds what to does not have itself.
func inherit[V any](to, from map[string]V) {
	for k, v := range from {
		if _, ok := to[k]; !ok {
			to[k] = v
		}
	}
}

// gateway asks the builder for its machine's address when one of hosts wants it.
func (s *solver) gateway(ctx context.Context, hosts []string) (string, error) {
	for _, h := range hosts {
		if strings.HasSuffix(h, "="+hostgateway.Name) {
			return hostgateway.Lookup(ctx, s.builder)
		}
	}
	return "", nil
}

// run builds them all.
func (s *solver) run(ctx context.Context) (map[string]api.BuiltImage, error) {
	common, end, err := share(ctx, assignSessions(s.jobs), s.dialSession)
	if err != nil {
		return nil, err
	}
	defer end()
	for _, j := range s.jobs {
		j.opt.LocalMounts = map[string]fsutil.FS{}
		for name, t := range j.inputs.trees {
			if id := common[t.id]; id != "" {
				j.opt.FrontendAttrs["local-sessionid:"+name] = id
			} else {
				j.opt.LocalMounts[name] = t.fs
			}
		}
	}
	group, ctx := errgroup.WithContext(ctx)
	for _, j := range s.jobs {
		group.Go(func() error {
			if s.order.Check {
				return s.check(ctx, j)
			}
			for _, from := range needs(j.build) {
				select {
				case <-s.jobs[from].done:
				case <-ctx.Done():
					return ctx.Err()
				}
			}
			if err := s.solve(ctx, j); err != nil {
				return err
			}
			close(j.done)
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	images := map[string]api.BuiltImage{}
	for name, j := range s.jobs {
		images[name] = j.image
	}
	return images, nil
}

// prefix tells the steps of several builds apart.
func (s *solver) prefix(j *job) string {
	if len(s.jobs) == 1 {
		return ""
	}
	return j.name
}

// solve makes one image.
func (s *solver) solve(ctx context.Context, j *job) error {
	steps, drained := s.screen.follow(s.prefix(j), j.inputs.dockerfile, j.secret.lines())
	var resp *bk.SolveResponse
	var err error
	if len(j.inputs.linked) == 0 {
		resp, err = s.builder.Solve(ctx, nil, j.opt, steps)
	} else {
		resp, err = s.builder.Build(ctx, j.opt, "", s.linked(j), steps)
	}
	<-drained
	if err != nil {
		return s.explain(j, err)
	}
	j.image = api.BuiltImage{
		ID:     resp.ExporterResponse["containerimage.config.digest"],
		Digest: resp.ExporterResponse["containerimage.digest"],
	}
	return nil
}
