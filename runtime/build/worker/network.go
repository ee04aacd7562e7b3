package worker

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/moby/buildkit/executor/resources/types"
	"github.com/moby/buildkit/identity"
	"github.com/moby/buildkit/solver/pb"
	"github.com/moby/buildkit/util/bklog"
	"github.com/moby/buildkit/util/network"
	specs "github.com/opencontainers/runtime-spec/specs-go"

	"github.com/dhow-project/dhow/runtime/build"
)

// networks are what a RUN can ask for.
func networks(s build.Settings) map[pb.NetMode]network.Provider {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", s.Networks())
	}
	return map[pb.NetMode]network.Provider{
		pb.NetMode_UNSET: &provider{client: &http.Client{Transport: &http.Transport{DialContext: dial}}, settings: s},
		pb.NetMode_HOST:  network.NewHostProvider(),
		pb.NetMode_NONE:  network.NewNoneProvider(),
	}
}

// sandboxIdleTime is how long a finished step's sandbox is kept for reuse. Creating
// one takes as long as many steps do.
const sandboxIdleTime = 2 * time.Second

// provider asks the daemon for a sandbox in the default network. The daemon
// takes them all back when this program ends.
type provider struct {
	client   *http.Client
	settings build.Settings

	mu   sync.Mutex
	free []*sandbox // of steps that have ended; guarded by mu
}

func (p *provider) Close() error { return nil }

func (p *provider) New(ctx context.Context, _ string, _ network.NamespaceOptions) (network.Namespace, error) {
	if ns := p.take(nil); ns != nil {
		return ns, nil
	}
	id := "build-" + identity.NewID()
	var sb build.Sandbox
	if err := p.ask(ctx, http.MethodPut, id, &sb); err != nil {
		return nil, err
	}
	ns := &sandbox{provider: p, id: id, netNS: p.settings.DaemonPath(sb.NetNS)}
	if len(sb.Nameservers) > 0 {
		ns.resolv = filepath.Join(p.settings.RunDir, id+".resolv.conf")
		text := "nameserver " + strings.Join(sb.Nameservers, "\nnameserver ") + "\noptions ndots:0\n"
		if err := os.WriteFile(ns.resolv, []byte(text), 0o644); err != nil { //nolint:gosec // users in the container read it
			return nil, errors.Join(err, ns.remove())
		}
	}
	return ns, nil
}

// take removes the given sandbox from the free list, or any if that is nil. It
// returns nil if there is none.
func (p *provider) take(that *sandbox) *sandbox {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := len(p.free) - 1
	if that != nil {
		i = slices.Index(p.free, that)
	}
	if i < 0 {
		return nil
	}
	ns := p.free[i]
	p.free = slices.Delete(p.free, i, i+1)
	return ns
}

func (p *provider) ask(ctx context.Context, method, id string, out any) error {
	r, err := http.NewRequestWithContext(ctx, method, "http://daemon/"+id, nil)
	if err != nil {
		return err
	}
	res, err := p.client.Do(r)
	if err != nil {
		return fmt.Errorf("network for RUN: %w", err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		return fmt.Errorf("network for RUN: %w", err)
	}
	if res.StatusCode != http.StatusOK {
		return fmt.Errorf("network for RUN: %s", bytes.TrimSpace(body))
	}
	if out == nil {
		return nil
	}
	return json.Unmarshal(body, out)
}

// sandbox is the network of one RUN.
type sandbox struct {
	provider          *provider
	id, netNS, resolv string
	changed           bool // the step may have modified it, so it is not reused
}

func (s *sandbox) Set(spec *specs.Spec) error {
	if p := spec.Process; p != nil && p.Capabilities != nil {
		s.changed = slices.Contains(p.Capabilities.Bounding, "CAP_NET_ADMIN")
	}
	for i, n := range spec.Linux.Namespaces {
		if n.Type == specs.NetworkNamespace {
			spec.Linux.Namespaces[i].Path = s.netNS
		}
	}
	for i, m := range spec.Mounts {
		if m.Destination == "/etc/resolv.conf" && s.resolv != "" {
			spec.Mounts[i].Source = s.resolv
		}
	}
	return nil
}

// Close keeps the network for a while, for the next step.
func (s *sandbox) Close() error {
	if s.changed {
		return s.remove()
	}
	p := s.provider
	p.mu.Lock()
	defer p.mu.Unlock()
	p.free = append(p.free, s)
	time.AfterFunc(sandboxIdleTime, func() {
		if p.take(s) == nil {
			return // a later step has it, or had it
		}
		if err := s.remove(); err != nil {
			bklog.L.WithError(err).Warn("remove the network of a step")
		}
	})
	return nil
}

func (s *sandbox) remove() error {
	err := s.provider.ask(context.Background(), http.MethodDelete, s.id, nil)
	if s.resolv != "" {
		err = errors.Join(err, os.Remove(s.resolv))
	}
	return err
}

// Sample implements network.Namespace. Nothing reads the samples.
func (s *sandbox) Sample() (*types.NetworkSample, error) { return nil, nil } //nolint:nilnil // as the interface has it
