package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// A volume is on one node, wherever it is asked for. A name that is here means
// the volume here; else the one of the only other node that has it. A request
// may name the node itself, in api.NodeHeader.

// onVolume registers a handler that looks itself at which node a request names:
// what it does there is told to the managers from here.
func (s *server) onVolume(pattern string, h handler) {
	if s.placed == nil {
		s.placed = map[string]bool{}
	}
	s.placed[pattern] = true
	s.handle(pattern, h)
}

// holders are the other nodes that have a volume, and those that did not say.
func (s *server) holders(ctx context.Context, name string) (nodes []stack.Peer, missing []api.Missing) {
	missing = s.askAll(ctx, "/volumes/"+url.PathEscape(name), func(p stack.Peer, _ io.Reader) error {
		nodes = append(nodes, p)
		return nil
	})
	return nodes, missing
}

// site is where a volume is, or is to be made.
type site struct {
	node    string        // ID; "": here
	found   bool          // it is there
	missing []api.Missing // while it was not found: nodes that did not say whether they have it
}

// volumeSite finds the volume that a request means. ref is the node that the
// request names, "" is none: then the volume is here when nobody has it.
func (s *server) volumeSite(r *http.Request, name, ref string) (site, error) {
	if s.Cluster == nil || forwarded(r) {
		ref = ""
	}
	if ref != "" {
		node, err := s.copyNode(ref)
		if err != nil {
			return site{}, err
		}
		return s.siteOn(r.Context(), name, node)
	}
	_, err := s.Volumes.Inspect(r.Context(), name)
	if !errors.Is(err, runtime.ErrNotFound) {
		if err == nil && !s.alone(r) {
			err = s.doubtful(r.Context(), name)
		}
		return site{found: true}, err
	}
	if s.alone(r) {
		return site{}, nil
	}
	nodes, missing := s.holders(r.Context(), name)
	switch len(nodes) {
	case 0:
		return site{missing: missing}, nil
	case 1:
		return site{node: nodes[0].ID, found: true}, nil
	}
	return site{}, severalHave(name, hosts(nodes))
}

func severalHave(name, hosts string) error {
	return fmt.Errorf("volume %s is on several nodes: %s; say which one with --node: %w", name, hosts, runtime.ErrConflict)
}

// siteOn is the site on a node that a person chose.
func (s *server) siteOn(ctx context.Context, name, ref string) (site, error) {
	if s.isSelf(ref) {
		_, err := s.Volumes.Inspect(ctx, name)
		if errors.Is(err, runtime.ErrNotFound) {
			return site{}, nil
		}
		return site{found: true}, err
	}
	p, err := s.peer(ref)
	if err != nil {
		return site{}, err
	}
	err = s.askOne(ctx, p, "/volumes/"+url.PathEscape(name), func(io.Reader) error { return nil })
	if errors.Is(err, runtime.ErrNotFound) {
		return site{node: p.ID}, nil
	}
	if err != nil {
		return site{}, fmt.Errorf("node %s %s: %w", first(p.Hostname, p.ID), reasonOf(err), cluster.ErrUnreachable)
	}
	return site{node: p.ID, found: true}, nil
}

// doubtful refuses a name that means a volume here while the cluster's services
// use another node's: a person is to say which one is meant.
func (s *server) doubtful(ctx context.Context, name string) error {
	node, err := s.boundTo(ctx, name)
	if err != nil || node == "" || node == s.Cluster.Self() {
		return nil //nolint:nilerr // without a leader, what is here is all there is
	}
	if !s.up(node) {
		return nil
	}
	if there, err := s.siteOn(ctx, name, node); err == nil && there.found {
		return severalHave(name, s.Facts.Hostname+", "+s.otherHost(there)+" (which services use)")
	}
	return nil
}

// up reports whether another node is in the cluster and not held for dead.
func (s *server) up(node string) bool {
	return slices.ContainsFunc(s.Cluster.Peers(), func(p stack.Peer) bool { return p.ID == node && !p.Down })
}

// must is the error of a volume that has to exist.
func (a site) must(name string) error {
	switch {
	case a.found:
		return nil
	case len(a.missing) > 0:
		return &unheard{name, a.missing}
	}
	return noSuchVolume(name, runtime.ErrNotFound)
}

// mayMake is the error of a volume that may not be made, as a node that cannot be
// heard just now may have it. One that is held for lost does not count: what it
// has is set aside when it comes back. A worker that may ask nobody works with
// what is here.
func (a site) mayMake(name string) error {
	for _, m := range a.missing {
		if !a.found && m.Reason != "down" && m.Reason != managersOnly {
			return fmt.Errorf("node %s may have volume %s, and %s; try again, or say with --node where the volume is to be: %w",
				first(m.Hostname, m.Node), name, m.Reason, cluster.ErrUnreachable)
		}
	}
	return nil
}

// isSelf reports whether a person means this node.
func (s *server) isSelf(ref string) bool {
	return ref == "self" || ref == s.Cluster.Self() || ref == s.Facts.Hostname
}

// volumeAway finds the node of a volume that is not here; "" means that the request is ours.
func (s *server) volumeAway(r *http.Request, name string) (string, error) {
	if s.Cluster == nil || forwarded(r) {
		return "", nil
	}
	if ref := r.Header.Get(api.NodeHeader); ref != "" {
		node, err := s.copyNode(ref)
		return s.siteAt(node).node, err
	}
	if _, err := s.Volumes.Inspect(r.Context(), name); !errors.Is(err, runtime.ErrNotFound) {
		if err == nil && flag(r, "sure") && !s.alone(r) {
			return "", s.doubtful(r.Context(), name)
		}
		return "", nil //nolint:nilerr // the handler meets it again
	}
	at, err := s.volumeSite(r, name, "")
	if err == nil && len(at.missing) > 0 {
		err = at.must(name)
	}
	return at.node, err
}

// unheard is the error of a volume that no node has that answers.
type unheard struct {
	name    string
	missing []api.Missing
}

func (e *unheard) Error() string {
	var names []string
	for _, m := range e.missing {
		names = append(names, first(m.Hostname, m.Node)+" ("+m.Reason+")")
	}
	return fmt.Sprintf("get %s: no node that answers has such a volume; not asked: %s", e.name, strings.Join(names, ", "))
}

func (e *unheard) Unwrap() error { return runtime.ErrNotFound }

func hosts(nodes []stack.Peer) string {
	var names []string
	for _, p := range nodes {
		names = append(names, first(p.Hostname, p.ID))
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

// removeVolumeAway removes a volume where it is, and what the cluster remembers
// of its place; done is false when it is to be removed here.
func (s *server) removeVolumeAway(w http.ResponseWriter, r *http.Request, name string, force bool) (done bool, err error) {
	node, err := s.volumeAway(r, name)
	if err == nil && flag(r, "sure") && !s.alone(r) && r.Header.Get(api.NodeHeader) == "" {
		err = s.checkMeant(r.Context(), name, first(node, s.Cluster.Self()))
	}
	var lost *unheard
	switch {
	case errors.As(err, &lost) && force: // its node may be gone for good: what needs it may start anew elsewhere
		return true, noContent(w, s.giveUp(r.Context(), name))
	case lost != nil:
		return true, fmt.Errorf("%w; --force forgets where it is, and lets it be made anew on another node", err)
	case err != nil || node == "":
		return err != nil, err
	case force && s.down(node):
		return true, noContent(w, s.forget(r.Context(), name, node))
	}
	if err := s.tell(r.Context(), node, "/volumes/"+url.PathEscape(name)); err != nil {
		return true, err
	}
	return true, noContent(w, s.forget(r.Context(), name, node))
}

// removeVolumeEverywhere removes the volume of this name of every node: those of
// a stack with a volume on each. Nodes that are down keep theirs.
func (s *server) removeVolumeEverywhere(w http.ResponseWriter, r *http.Request, name string, force bool) error {
	nodes, missing := s.holders(r.Context(), name)
	var errs []error
	for _, p := range nodes {
		errs = append(errs, s.tell(r.Context(), p.ID, "/volumes/"+url.PathEscape(name)))
	}
	err := s.Volumes.Remove(r.Context(), name, force)
	here := !errors.Is(err, runtime.ErrNotFound)
	if here {
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	switch {
	case len(missing) > 0 && !force:
		if len(nodes) > 0 || here {
			return fmt.Errorf("removed, but for nodes that did not answer: %w", &unheard{name, missing})
		}
		return &unheard{name, missing}
	case len(nodes) == 0 && !here && !force:
		return noSuchVolume(name, runtime.ErrNotFound)
	}
	return noContent(w, s.forget(r.Context(), name, ""))
}

// tell sends a DELETE to another node.
func (s *server) tell(ctx context.Context, node, target string) error {
	err := s.order(ctx, node, http.MethodDelete, target, nil)
	if errors.Is(err, runtime.ErrNotFound) {
		return nil
	}
	return err
}

// order sends another node a request without a body; out is for its answer, or nil.
func (s *server) order(ctx context.Context, node, method, target string, out any) error {
	req, err := http.NewRequestWithContext(ctx, method, "http://dhow"+target, nil)
	if err != nil {
		return err
	}
	resp, err := s.Cluster.Transport(node).RoundTrip(req)
	if err != nil {
		return fmt.Errorf("%s: %w", s.nameOf(node), err)
	}
	defer resp.Body.Close() //nolint:errcheck // it is only read
	if resp.StatusCode >= 300 {
		return s.refusal(node, resp)
	}
	if out == nil {
		return nil
	}
	data, err := readAnswer(resp.Body)
	if err != nil {
		return fmt.Errorf("%s: %w", s.nameOf(node), err)
	}
	return json.Unmarshal(data, out)
}

// refusal is another node's answer as an error of the same kind.
func (s *server) refusal(node string, resp *http.Response) error {
	said := messageOf(resp)
	switch resp.StatusCode {
	case http.StatusServiceUnavailable:
		return say(cluster.ErrNotLeader, "%s", said)
	case http.StatusConflict:
		return say(runtime.ErrConflict, "%s: %s", s.nameOf(node), said)
	case http.StatusForbidden:
		return say(runtime.ErrForbidden, "%s: %s", s.nameOf(node), said)
	case http.StatusBadRequest:
		return say(runtime.ErrInvalid, "%s: %s", s.nameOf(node), said)
	case http.StatusNotFound:
		if strings.Contains(said, "page not found") { // as every release has said it
			return &outdated{s.nameOf(node)}
		}
		return say(runtime.ErrNotFound, "%s: %s", s.nameOf(node), said)
	}
	return fmt.Errorf("%s: %s", s.nameOf(node), said)
}

// outdated is the error of a node whose release does not know a request.
type outdated struct{ node string }

func (e *outdated) Error() string {
	return e.node + " runs an older release, which cannot do this: upgrade it (docs/upgrade.md), or type the command there"
}

func (e *outdated) Unwrap() error { return errNotYet }
