package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/port"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// The leader's routes for attaching standalone containers (those without a task) to
// overlay networks.
const (
	attachPath = "/cluster/v1/networks/enter"
	detachPath = "/cluster/v1/networks/leave"
	retainPath = "/cluster/v1/networks/keep"
)

// attachment identifies a container in a network.
type attachment struct {
	ID      string `json:"id"`
	Network string `json:"network"`
}

// retainRequest lists all of a node's attached standalone containers.
type retainRequest struct {
	IDs []string `json:"ids"`
}

// attachTimeout bounds a container command's wait for a leader. An election takes far less.
const attachTimeout = 30 * time.Second

func (ms *membership) attach(ctx context.Context, ep stack.Endpoint) (stack.Endpoint, error) {
	ep.Node = ms.node
	if err := checkEndpoint(ep); err != nil {
		return ep, err
	}
	at := attachment{ep.ID, ep.Network}
	before, err := ms.beginAttach(ctx, at)
	if err != nil {
		return ep, err
	}
	out, err := ms.requestAttach(ctx, ep)
	ms.mu.Lock()
	defer ms.mu.Unlock()
	switch _, here := ms.attached[at]; {
	case !here: // detached in the meantime
	case err == nil:
		ms.attached[at] = &out
	case before != nil:
		ms.attached[at] = before
	default:
		delete(ms.attached, at)
	}
	return out, err
}

// beginAttach marks an attachment as in flight and returns its previous endpoint. It
// waits for a running sync. Otherwise a list without this container could arrive
// after the attach request, and the leader would free the container's address.
func (ms *membership) beginAttach(ctx context.Context, at attachment) (before *stack.Endpoint, err error) {
	for {
		ms.mu.Lock()
		syncing := ms.syncing
		if syncing == nil {
			before, ms.attached[at] = ms.attached[at], nil
			delete(ms.pendingDetach, at)
		}
		ms.mu.Unlock()
		if syncing == nil {
			return before, nil
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("network %s: the managers have not answered yet which containers this machine has: %w", at.Network, ctx.Err())
		case <-syncing:
		}
	}
}

func (ms *membership) requestAttach(ctx context.Context, ep stack.Endpoint) (out stack.Endpoint, err error) {
	err = ms.onLeader(ctx, attachPath, ep, &out, func(ctx context.Context, m *cluster.Manager) (err error) {
		out, err = m.EnterNetwork(ctx, ep)
		return err
	})
	return out, err
}

// detach removes an attachment. If the leader is unreachable, the next sync retries.
func (ms *membership) detach(ctx context.Context, id, network string) error {
	at := attachment{id, network}
	ms.mu.Lock()
	delete(ms.attached, at)
	ms.pendingDetach[at] = true
	ms.mu.Unlock()
	if err := ms.requestDetach(ctx, id, network); err != nil {
		return err
	}
	ms.mu.Lock()
	delete(ms.pendingDetach, at)
	ms.mu.Unlock()
	return nil
}

func (ms *membership) requestDetach(ctx context.Context, id, network string) error {
	return ms.onLeader(ctx, detachPath, attachment{id, network}, &struct{}{}, func(ctx context.Context, m *cluster.Manager) error {
		return m.LeaveNetwork(ctx, ms.node, id, network)
	})
}

func (ms *membership) requestRetain(ctx context.Context, ids []string) error {
	return ms.onLeader(ctx, retainPath, retainRequest{ids}, &struct{}{}, func(ctx context.Context, m *cluster.Manager) error {
		return m.KeepEndpoints(ctx, ms.node, ids)
	})
}

// onLeader runs an operation on the leader, which may be the local manager. It
// retries across leader changes until ctx ends, so the operation must be idempotent.
func (ms *membership) onLeader(ctx context.Context, path string, req, a any, here func(context.Context, *cluster.Manager) error) error {
	ctx, cancel := context.WithTimeout(ctx, attachTimeout)
	defer cancel()
	for wait := 50 * time.Millisecond; ; wait = min(2*wait, time.Second) {
		var err error
		if m := ms.currentManager(); m != nil && m.Leading() {
			err = here(ctx, m)
			if !errors.Is(err, cluster.ErrNotLeader) && !errors.Is(err, cluster.ErrLeaderLost) {
				return err
			}
		} else if err = ms.callLeaderOnce(ctx, path, req, a); err == nil || isLeaderVerdict(err) {
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("no manager that leads answered: %w: %w", err, ctx.Err())
		case <-ms.leaderChanged():
		case <-time.After(wait):
		}
	}
}

// isLeaderVerdict reports whether err came from the leader and a retry would repeat it.
func isLeaderVerdict(err error) bool {
	var d *statusError
	return errors.As(err, &d) && d.code != http.StatusServiceUnavailable
}

// handleAttachments registers the attachment routes. A node can change only its own
// containers.
func (ms *membership) handleAttachments(mux *http.ServeMux) {
	mux.HandleFunc("POST "+attachPath, func(w http.ResponseWriter, r *http.Request) {
		serveAsLeader(ms, w, r, func(ctx context.Context, m *cluster.Manager, ep stack.Endpoint) (stack.Endpoint, error) {
			p, _ := port.PeerOf(r)
			ep.Node = p.Node
			if err := checkEndpoint(ep); err != nil {
				return ep, err
			}
			return m.EnterNetwork(ctx, ep)
		})
	})
	mux.HandleFunc("POST "+detachPath, func(w http.ResponseWriter, r *http.Request) {
		serveAsLeader(ms, w, r, func(ctx context.Context, m *cluster.Manager, req attachment) (struct{}, error) {
			p, _ := port.PeerOf(r)
			if !validName(req.ID) || !validName(req.Network) {
				return struct{}{}, fmt.Errorf("a container or network of %d and %d bytes: %w", len(req.ID), len(req.Network), runtime.ErrInvalid)
			}
			return struct{}{}, m.LeaveNetwork(ctx, p.Node, req.ID, req.Network)
		})
	})
	mux.HandleFunc("POST "+retainPath, func(w http.ResponseWriter, r *http.Request) {
		serveAsLeader(ms, w, r, func(ctx context.Context, m *cluster.Manager, req retainRequest) (struct{}, error) {
			p, _ := port.PeerOf(r)
			if len(req.IDs) > maxRetained || slices.ContainsFunc(req.IDs, func(id string) bool { return !validName(id) }) {
				return struct{}{}, fmt.Errorf("%d containers: too many, or an ID that is none: %w", len(req.IDs), runtime.ErrInvalid)
			}
			return struct{}{}, m.KeepEndpoints(ctx, p.Node, req.IDs)
		})
	})
}

// Limits on an endpoint, which every node of its network has to store.
const (
	maxNameLen  = 255 // bytes, the limit of a DNS name
	maxNames    = 64
	maxRetained = 10_000
)

func validName(s string) bool { return s != "" && len(s) <= maxNameLen }

// checkEndpoint rejects a malformed or oversized endpoint.
func checkEndpoint(e stack.Endpoint) error {
	bad := func(what string) error {
		return fmt.Errorf("container %.64q in network %.64q: %s: %w", e.ID, e.Network, what, runtime.ErrInvalid)
	}
	switch {
	case !validName(e.ID) || !validName(e.Network) || !validName(e.Node):
		return bad("an ID is missing or too long")
	case len(e.Name) > maxNameLen || len(e.Service) > 2*maxNameLen+1 || len(e.Container) > maxNameLen:
		return bad("a name is too long")
	case len(e.Names) > maxNames || len(e.Aliases) > maxNames:
		return bad(fmt.Sprintf("it has more than %d names", maxNames))
	case slices.ContainsFunc(slices.Concat(e.Names, e.Aliases), func(s string) bool { return !validName(s) }):
		return bad("a name is empty or too long")
	case !validAddr(e.IPv4, netip.Addr.Is4):
		return bad("its IPv4 address is none")
	case !validAddr(e.IPv6, netip.Addr.Is6):
		return bad("its IPv6 address is none")
	case len(e.MAC) > 32:
		return bad("its hardware address is none")
	}
	return nil
}

// validAddr reports whether s is empty or an address of the family.
func validAddr(s string, family func(netip.Addr) bool) bool {
	if s == "" {
		return true
	}
	a, err := netip.ParseAddr(s)
	return err == nil && family(a) && a.Zone() == ""
}
