package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/moby/moby/api/types/volume"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// A container runs where its volumes are. On another node it would see a new and
// empty volume of the same name: a migration then works on nothing, and a dump
// saves nothing.

// tie is something that a container needs and that only one node has.
type tie struct{ what, node string }

// placeContainer tells on which node a one-off container of a service is to run.
// Nothing is made.
func (s *server) placeContainer(w http.ResponseWriter, r *http.Request) error {
	var req api.PlaceRequest
	if err := readJSON(w, r, &req); err != nil {
		return err
	}
	if s.alone(r) {
		return ok(w, api.ContainerPlace{})
	}
	var ties []tie
	for _, node := range req.Homes {
		if s.isSelf(node) {
			node = s.Cluster.Self()
		} else if p, err := s.peer(node); err == nil { // one that was removed is as good as down
			node = p.ID
		}
		ties = append(ties, tie{"a directory that it mounts", node})
	}
	for _, ref := range req.Containers {
		at, err := s.elsewhere(r, ref)
		if err != nil {
			return err
		}
		ties = append(ties, tie{"a container that it shares with", first(at.node, s.Cluster.Self())})
	}
	for _, name := range singleVolumes(req.Mounts) {
		node, err := s.volumeNode(r.Context(), name)
		if err != nil {
			return err
		}
		if node != "" {
			ties = append(ties, tie{"volume " + name, node})
		}
	}
	at, err := s.meet(ties)
	if err != nil {
		return err
	}
	if at.node == "" || at.node == s.Cluster.Self() {
		return ok(w, api.ContainerPlace{})
	}
	return ok(w, api.ContainerPlace{Node: at.node, Hostname: s.otherHost(site{node: at.node}), Cause: at.what})
}

// meet is the node that has all of ties; the zero tie without any.
func (s *server) meet(ties []tie) (tie, error) {
	if len(ties) == 0 {
		return tie{}, nil
	}
	at := ties[0]
	for _, t := range ties {
		host := s.hostOf(s.siteAt(t.node))
		switch {
		case t.node != s.Cluster.Self() && !s.up(t.node):
			return tie{}, say(cluster.ErrUnreachable, "%s is on %s, which is down; nothing was made. Start that node, or restore what it had on another one", t.what, host)
		case t.node != at.node:
			return tie{}, say(runtime.ErrConflict, "%s is on %s, and %s on %s; nothing was made: a container has all it mounts on one node",
				at.what, s.hostOf(s.siteAt(at.node)), t.what, host)
		}
	}
	return at, nil
}

func (s *server) siteAt(node string) site {
	if node == s.Cluster.Self() {
		node = ""
	}
	return site{node: node}
}

// singleVolumes are the named volumes of mounts of which there is one in the cluster.
func singleVolumes(mounts []stack.Mount) (names []string) {
	for _, m := range mounts {
		v := stack.Volume{Labels: m.VolumeLabels, DriverOpts: m.VolumeOpts}
		if m.Type == stack.MountVolume && m.Source != "" && v.OneNode() {
			names = append(names, m.Source)
		}
	}
	return names
}

// volumeNode is the node of the volume that services use, or else of the only one
// of this name; "": there is none yet.
func (s *server) volumeNode(ctx context.Context, name string) (string, error) {
	node, err := s.boundTo(ctx, name)
	switch {
	case errors.Is(err, runtime.ErrForbidden), errors.Is(err, errNotYet): // a worker that may ask nobody, a leader of an older release
		return s.nodeWith(ctx, name)
	case err != nil:
		return "", fmt.Errorf("volume %s: ask on which node it is: %w", name, err)
	case node != "":
		return node, nil
	}
	return s.nodeWith(ctx, name)
}

// nodeWith is the node that has a volume, this one before others; "": none has it.
func (s *server) nodeWith(ctx context.Context, name string) (string, error) {
	if _, err := s.Volumes.Inspect(ctx, name); !errors.Is(err, runtime.ErrNotFound) {
		return s.Cluster.Self(), err
	}
	var nodes []stack.Peer
	missing := s.askAll(ctx, "/volumes/"+url.PathEscape(name), func(p stack.Peer, body io.Reader) error {
		var v volume.Volume
		if err := json.NewDecoder(body).Decode(&v); err != nil {
			return err
		}
		if (stack.Volume{Labels: v.Labels, DriverOpts: v.Options}).OneNode() {
			nodes = append(nodes, p)
		}
		return nil
	})
	switch len(nodes) {
	case 0:
		if _, led := s.Cluster.Leader(); !led && len(missing) > 0 { // nobody knows what those that are down have
			return "", say(cluster.ErrUnreachable, "%v; no manager leads that would know where volume %s is: nothing was made", &unheard{name, missing}, name)
		}
		return "", site{missing: missing}.mayMake(name)
	case 1:
		return nodes[0].ID, nil
	}
	return "", say(runtime.ErrConflict, "volume %s is on several nodes, and not on this one: %s; type this on the one that is meant", name, hosts(nodes))
}

// volumesHere refuses a container whose volumes another node has.
func (s *server) volumesHere(r *http.Request, mounts []stack.Mount) error {
	if s.alone(r) {
		return nil
	}
	for _, name := range s.unmade(r.Context(), mounts) {
		node, err := s.volumeNode(r.Context(), name)
		if err != nil {
			return err
		}
		if node == "" || node == s.Cluster.Self() {
			continue
		}
		if _, err := s.meet([]tie{{"volume " + name, node}}); err != nil { // down
			return err
		}
		return say(runtime.ErrConflict, "volume %s is on %s: type this there", name, s.nameOf(node))
	}
	return nil
}

// unmade are the volumes of mounts that this node has not.
func (s *server) unmade(ctx context.Context, mounts []stack.Mount) (names []string) {
	for _, name := range singleVolumes(mounts) {
		if _, err := s.Volumes.Inspect(ctx, name); errors.Is(err, runtime.ErrNotFound) { // another error the engine meets again
			names = append(names, name)
		}
	}
	return names
}

// allHere refuses a container that is to use volumes or containers of another node.
func (s *server) allHere(r *http.Request, spec *stack.ContainerSpec) error {
	if s.alone(r) {
		return nil
	}
	for _, ref := range sharesWith(spec) {
		at, err := s.elsewhere(r, ref)
		if err == nil && at.node != "" {
			err = say(runtime.ErrConflict, "container %s is on %s: type this there", ref, s.nameOf(at.node))
		}
		if err != nil {
			return err
		}
	}
	return s.volumesHere(r, spec.Mounts)
}

// sharesWith are the containers whose namespaces or volumes a container is to use.
func sharesWith(spec *stack.ContainerSpec) (refs []string) {
	for _, mode := range []string{spec.NetworkMode, spec.PIDMode, spec.IPCMode} {
		if ref, ok := strings.CutPrefix(mode, "container:"); ok {
			refs = append(refs, ref)
		}
	}
	for _, from := range spec.VolumesFrom {
		ref, _, _ := strings.Cut(strings.TrimPrefix(from, "container:"), ":")
		refs = append(refs, ref)
	}
	return refs
}

// startWithVolumes is for what may start a container, which makes its volumes.
// The managers know of new ones before: services that use them follow, also when
// this node is down by then.
func (s *server) startWithVolumes(start handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		if s.Cluster == nil || len(s.Cluster.Peers()) == 0 {
			return start(w, r)
		}
		c, err := s.Engine.Inspect(r.Context(), r.PathValue("id"))
		if err != nil {
			return err
		}
		if err := s.volumesHere(r, c.Spec.Mounts); err != nil {
			return fmt.Errorf("start %s: %w", c.Name, err)
		}
		fresh := s.unmade(r.Context(), c.Spec.Mounts)
		for _, name := range fresh {
			if err := s.claim(r.Context(), name); err != nil {
				return fmt.Errorf("start %s: %w", c.Name, err)
			}
		}
		err = start(w, r)
		if err != nil && len(fresh) > 0 {
			s.release(r.Context(), fresh)
		}
		return err
	}
}

// release has the managers forget claimed volumes that were not made.
func (s *server) release(ctx context.Context, names []string) {
	for _, name := range names {
		if _, err := s.Volumes.Inspect(ctx, name); !errors.Is(err, runtime.ErrNotFound) {
			continue
		}
		if err := s.forget(ctx, name, s.Cluster.Self()); err != nil {
			s.log.Warn("a volume that was not made is still taken for one of this node", "volume", name, "error", err)
		}
	}
}
