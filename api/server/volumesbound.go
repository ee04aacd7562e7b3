package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/runtime"
)

// The leader records the node of each volume that services use. A handler that
// creates, fills or removes a volume informs the leader before it responds, because
// the next command may start a service that needs the volume.

func (s *server) boundRoutes() {
	const path = " /dhow/v1/volumes/{name}/node"
	s.onLeader("GET"+path, read, s.getVolumeNode)
	s.onLeader("PUT"+path, again, s.putVolumeNode)
	s.onLeader("DELETE"+path, again, s.forgetVolume)
}

// getVolumeNode returns the node of a volume. With the parameter has, it waits
// until the leader knows that this node has the volume.
func (s *server) getVolumeNode(w http.ResponseWriter, r *http.Request, m Manager) error {
	name := r.PathValue("name")
	if node := r.URL.Query().Get("has"); node != "" {
		if err := m.AwaitVolume(r.Context(), name, node); err != nil {
			return err
		}
	}
	return ok(w, bindingOf(m, name))
}

func bindingOf(m Manager, name string) (at api.VolumeBinding) {
	at.Node, at.Lost = m.VolumeNode(name), m.VolumeLost(name)
	copies := m.VolumeCopies(name)
	for _, c := range copies {
		if c.Spare || at.Node == "" && len(copies) > 1 {
			at.Spare = append(at.Spare, c.Node)
		}
	}
	return at
}

func (s *server) putVolumeNode(w http.ResponseWriter, r *http.Request, m Manager) error {
	if flag(r, "claim") { // an older manager does nothing then
		return noContent(w, m.ClaimVolume(r.Context(), r.PathValue("name"), r.URL.Query().Get("node")))
	}
	return noContent(w, m.BindVolume(r.Context(), r.PathValue("name"), r.URL.Query().Get("node"), flag(r, "made")))
}

// forgetVolume unbinds a volume. If the request names a node, it unbinds it only from that node.
func (s *server) forgetVolume(w http.ResponseWriter, r *http.Request, m Manager) error {
	name, node := r.PathValue("name"), r.URL.Query().Get("node")
	return noContent(w, m.ForgetVolume(r.Context(), name, node))
}

// askLeader runs an operation on a volume's binding: directly if this node leads,
// otherwise by a request to the leader. It waits a limited time for a leader.
func (s *server) askLeader(ctx context.Context, method, name string, q url.Values, out any, here func(ctx context.Context, m Manager) error) error {
	if s.Cluster == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, leaderPatience)
	defer cancel()
	for {
		changed := s.Cluster.LeaderChanged()
		err := fmt.Errorf("no manager leads: %w", cluster.ErrNotLeader)
		if leader, known := s.Cluster.Leader(); known && leader == s.Cluster.Self() {
			var m Manager
			if m, err = s.Node.Manager(); err == nil {
				err = here(ctx, m)
			}
		} else if known {
			err = s.order(ctx, leader, method, "/dhow/v1/volumes/"+url.PathEscape(name)+"/node?"+q.Encode(), out)
		}
		if err == nil || definite(err) || !wait(ctx, changed) {
			return err
		}
	}
}

// definite reports whether another leader would return the same result.
func definite(err error) bool {
	for _, kind := range []error{runtime.ErrConflict, runtime.ErrInvalid, runtime.ErrNotFound, runtime.ErrForbidden, errNotYet} {
		if errors.Is(err, kind) {
			return true
		}
	}
	return false
}

// forget unbinds a volume from a node, or from any node if node is empty.
func (s *server) forget(ctx context.Context, name, node string) error {
	err := s.askLeader(context.WithoutCancel(ctx), http.MethodDelete, name, url.Values{"node": {node}}, nil, func(ctx context.Context, m Manager) error {
		return m.ForgetVolume(ctx, name, node)
	})
	if errors.Is(err, runtime.ErrNotFound) {
		return nil
	}
	return err
}

// boundTo is the node of a volume that services use; "": none.
func (s *server) boundTo(ctx context.Context, name string) (string, error) {
	if _, known := s.Cluster.Leader(); !known {
		return "", nil // a read does not wait for a leader
	}
	at, err := s.placeOf(ctx, name)
	return at.Node, err
}

// placeOf asks the leader for the binding of a volume.
func (s *server) placeOf(ctx context.Context, name string) (at api.VolumeBinding, err error) {
	err = s.askLeader(ctx, http.MethodGet, name, nil, &at, func(_ context.Context, m Manager) error {
		at = bindingOf(m, name)
		return nil
	})
	return at, err
}

// confirmTimeout bounds the wait for the managers to store a new volume. It covers an
// election and the node's next session.
const confirmTimeout = 30 * time.Second

// confirm repeats a request to the leader until it has a definite result.
func confirm(ctx context.Context, ask func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	for {
		if err := ask(ctx); err == nil || definite(err) || ctx.Err() != nil {
			return err
		}
	}
}

// cannotAsk reports whether the leader takes no such requests from this node.
func cannotAsk(err error) bool {
	return errors.Is(err, runtime.ErrForbidden) || errors.Is(err, errNotYet)
}

// unconfirmed is the error of a complete volume that the next `up` could overlook.
func unconfirmed(name, where string, err error) error {
	return say(cluster.ErrUnreachable, "volume %s is complete on %s, but the managers have not confirmed it: %v; "+
		"when `dhow node ls` shows that node as ready, run `dhow volume adopt %[1]s` there", name, where, err)
}

// bind tells the leader that a volume's content is now on a node. The volume is kept if
// the leader is not reached.
func (s *server) bind(ctx context.Context, name string, at site) (warnings []string, err error) {
	if s.Cluster == nil {
		return nil, nil
	}
	node := first(at.node, s.Cluster.Self())
	q := url.Values{"node": {node}}
	if !at.found {
		q.Set("made", "1")
	}
	err = confirm(context.WithoutCancel(ctx), func(ctx context.Context) error {
		return s.askLeader(ctx, http.MethodPut, name, q, nil, func(ctx context.Context, m Manager) error {
			return m.BindVolume(ctx, name, node, !at.found)
		})
	})
	switch {
	case err == nil:
		return nil, nil
	case errors.Is(err, runtime.ErrConflict) && !at.found:
		return nil, errors.Join(fmt.Errorf("%w; nothing was kept on %s", err, s.hostOf(at)), s.unmake(ctx, name, at))
	case !cannotAsk(err):
		return nil, unconfirmed(name, s.hostOf(at), err)
	}
	s.log.Warn("the managers do not know of a volume yet", "volume", name, "node", node, "error", err)
	return []string{fmt.Sprintf("the managers may not know yet that volume %s is on %s: %v", name, s.hostOf(at), err)}, nil
}

// claim tells the leader that this node is about to create a volume. It fails only
// if another node has the volume.
func (s *server) claim(ctx context.Context, name string) error {
	if _, known := s.Cluster.Leader(); !known {
		return nil
	}
	self := s.Cluster.Self()
	err := s.askLeader(ctx, http.MethodPut, name, url.Values{"node": {self}, "claim": {"1"}}, nil, func(ctx context.Context, m Manager) error {
		return m.ClaimVolume(ctx, name, self)
	})
	if err != nil && !errors.Is(err, runtime.ErrConflict) {
		s.log.Warn("the managers do not know of a volume yet", "volume", name, "node", self, "error", err)
		return nil
	}
	return err
}

// hostOf returns the display name of a site's node.
func (s *server) hostOf(at site) string {
	if at.node == "" {
		return "node " + s.Facts.Hostname
	}
	return s.nameOf(at.node)
}

// unmake removes a volume that was made a moment ago.
func (s *server) unmake(ctx context.Context, name string, at site) error {
	ctx = context.WithoutCancel(ctx)
	if at.node != "" {
		return s.tell(ctx, at.node, "/volumes/"+url.PathEscape(name))
	}
	return s.Volumes.Remove(ctx, name, true)
}

// announce waits until the managers know of a volume that a request has created here.
// Docker's clients need no leader, because their containers run on this node.
func (s *server) announce(r *http.Request, name string) error {
	if s.Cluster == nil || len(s.Cluster.Peers()) == 0 {
		return nil
	}
	self := s.Cluster.Self()
	if !flag(r, "sure") {
		s.await(r.Context(), name, self)
		return nil
	}
	err := confirm(r.Context(), func(ctx context.Context) error { return s.askStored(ctx, name, self) })
	if err != nil && !cannotAsk(err) {
		return unconfirmed(name, s.hostOf(site{}), err)
	}
	return nil
}

// await is like askStored, but it waits for no election and only logs a failure.
func (s *server) await(ctx context.Context, name, node string) {
	if _, known := s.Cluster.Leader(); !known {
		return
	}
	if err := s.askStored(ctx, name, node); err != nil {
		s.log.Warn("the managers may not know of a volume yet", "volume", name, "node", node, "error", err)
	}
}

// askStored returns when the managers have stored that a node has a volume.
func (s *server) askStored(ctx context.Context, name, node string) error {
	return s.askLeader(ctx, http.MethodGet, name, url.Values{"has": {node}}, nil, func(ctx context.Context, m Manager) error {
		return m.AwaitVolume(ctx, name, node)
	})
}
