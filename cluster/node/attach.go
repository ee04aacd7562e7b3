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

// What nodes ask of the manager that leads for their containers without a task.
const (
	attachPath = "/cluster/v1/networks/enter"
	detachPath = "/cluster/v1/networks/leave"
	retainPath = "/cluster/v1/networks/keep"
)

// attachment is a container's in a network.
type attachment struct {
	ID      string `json:"id"`
	Network string `json:"network"`
}

// retainRequest are all containers without a task that a node has in networks.
type retainRequest struct {
	IDs []string `json:"ids"`
}

// attachTimeout bounds how long a command on a container waits for somebody to
// lead; an election is over long before.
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
	case !here: // it has left meanwhile
	case err == nil:
		ms.attached[at] = &out
	case before != nil:
		ms.attached[at] = before
	default:
		delete(ms.attached, at)
	}
	return out, err
}

// beginAttach notes that a container is about to enter a network, and returns what it
// has there already. While the managers are told of all containers it waits: the
// word that has not got it must not come after the one that it enters, or it
// would be taken out again and its address given to another.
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

// detach is remembered when nobody could be told.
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

// onLeader has the manager that leads do something: this process's own, or
// another node's. It is asked again when the leader changes, until ctx ends:
// what is done may be done twice.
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

// isLeaderVerdict reports whether an error is what the leader said, and would say again.
func isLeaderVerdict(err error) bool {
	var d *statusError
	return errors.As(err, &d) && d.code != http.StatusServiceUnavailable
}

// handleAttachments answer what other nodes ask for their containers. Each node
// speaks for its own only.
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

// Bounds of what a node may say of a container: all nodes of the network keep it.
const (
	maxNameLen  = 255 // bytes, as of any name in DNS
	maxNames    = 64
	maxRetained = 10_000
)

func validName(s string) bool { return s != "" && len(s) <= maxNameLen }

// checkEndpoint refuses what no node would say of a container.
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

// validAddr reports whether s is an address of a family, or nothing.
func validAddr(s string, family func(netip.Addr) bool) bool {
	if s == "" {
		return true
	}
	a, err := netip.ParseAddr(s)
	return err == nil && family(a) && a.Zone() == ""
}
