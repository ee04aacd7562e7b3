package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// Several nodes may have a volume of one name. Services use one of these copies.

func (s *server) copyRoutes() {
	s.handle("GET /dhow/v1/volumes", s.listVolumeCopies)
	s.handle("GET /dhow/v1/volumes/{name}/usage", s.measureVolume)
	s.handle("POST /dhow/v1/volumes/{name}/adopt", s.adoptVolume)
}

// listVolumeCopies does not wait for an election, because `volume ls` can do without it.
func (s *server) listVolumeCopies(w http.ResponseWriter, r *http.Request) error {
	if s.Cluster != nil {
		if _, known := s.Cluster.Leader(); !known {
			return fmt.Errorf("no manager leads: %w", cluster.ErrNotLeader)
		}
	}
	return s.leading(read, s.withManager(func(w http.ResponseWriter, _ *http.Request, m Manager) error {
		return ok(w, list(m.VolumeCopies("")))
	}))(w, r)
}

func (s *server) measureVolume(w http.ResponseWriter, r *http.Request) (err error) {
	name := r.PathValue("name")
	var u api.VolumeUsage
	if u.Size, err = s.Volumes.Usage(r.Context(), name); err != nil {
		return noSuchVolume(name, err)
	}
	if u.LastUsed, u.Mounted, err = s.Volumes.LastUse(r.Context(), name); err != nil {
		return noSuchVolume(name, err)
	}
	return ok(w, u)
}

// adoptVolume resolves the node before it forwards the request, because the default is
// the node that the client called.
func (s *server) adoptVolume(w http.ResponseWriter, r *http.Request) (err error) {
	node := r.URL.Query().Get("node")
	if s.Cluster != nil {
		if node, err = s.copyNode(first(node, "self")); err != nil {
			return err
		}
		r.URL.RawQuery = url.Values{"node": {node}}.Encode()
	}
	return s.leading(again, s.withManager(func(w http.ResponseWriter, r *http.Request, m Manager) error {
		return noContent(w, m.AdoptVolume(r.Context(), r.PathValue("name"), node))
	}))(w, r)
}

// copyNode returns the ID of the node that a user names. It refuses a host name that
// several live nodes share, as a clone and its original do.
func (s *server) copyNode(ref string) (string, error) {
	var found []string
	if s.isSelf(ref) {
		found = append(found, s.Cluster.Self())
	}
	for _, p := range s.Cluster.Peers() {
		if p.Hostname == ref && !p.Down {
			found = append(found, p.ID)
		}
	}
	switch len(found) {
	case 0:
		p, err := s.peer(ref)
		return p.ID, err
	case 1:
		return found[0], nil
	}
	return "", invalid("several nodes are called %s; use an ID: %s", ref, strings.Join(found, ", "))
}

// removeUsedVolume removes the copy of a volume that services used, and no other.
func (s *server) removeUsedVolume(ctx context.Context, name string) error {
	at, err := s.placeOf(ctx, name)
	if err != nil && !errors.Is(err, errNotYet) {
		return err
	}
	node := at.Node
	if node == "" {
		if node, err = s.soleHolder(ctx, name); err != nil {
			return err
		}
	}
	switch {
	case slices.Contains(at.Spare, node):
		return notFound("services have used no copy of volume %s", name)
	case s.down(node):
		return say(runtime.ErrConflict, "it is on %s, which is down", s.nameOf(node))
	}
	if err := s.removeCopy(ctx, name, node); err != nil {
		return err
	}
	return s.forget(ctx, name, node)
}

// soleHolder returns the only live node that has a volume.
func (s *server) soleHolder(ctx context.Context, name string) (string, error) {
	nodes, _ := s.holders(ctx, name)
	if _, err := s.Volumes.Inspect(ctx, name); err == nil {
		nodes = append(nodes, stack.Peer{ID: s.Cluster.Self()})
	}
	if len(nodes) != 1 {
		return "", notFound("services have used no copy of volume %s", name)
	}
	return nodes[0].ID, nil
}

// removeCopy removes a volume from a node, if that node is live and has or has lost it.
func (s *server) removeCopy(ctx context.Context, name, node string) error {
	if s.up(node) {
		return s.tell(ctx, node, "/volumes/"+url.PathEscape(name))
	}
	if node != s.Cluster.Self() {
		return nil
	}
	if err := s.Volumes.Remove(ctx, name, false); !errors.Is(err, runtime.ErrNotFound) {
		return err
	}
	return nil
}

// giveUp forgets a volume that no node could show. A node that has lost it is told as
// well, because it would refuse to create it again.
func (s *server) giveUp(ctx context.Context, name string) error {
	at, err := s.placeOf(ctx, name)
	if err == nil && at.Lost {
		err = s.removeCopy(ctx, name, at.Node)
	}
	if err != nil && !errors.Is(err, errNotYet) {
		return err
	}
	return s.forget(ctx, name, "")
}

// checkMeant refuses to remove a spare copy by its name alone while the copy that
// services use is out of reach. The spare one may be the last.
func (s *server) checkMeant(ctx context.Context, name, node string) error {
	if _, known := s.Cluster.Leader(); !known {
		return nil
	}
	if at, err := s.placeOf(ctx, name); err == nil && at.Node != "" && at.Node != node && slices.Contains(at.Spare, node) {
		return severalHave(name, s.hostOf(s.siteAt(node))+", "+s.hostOf(s.siteAt(at.Node))+" (which services use)")
	}
	return nil
}
