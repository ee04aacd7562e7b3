package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types/network"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/runtime"
)

// leaderPatience is how long a request waits for a leader before it fails: an
// election takes about a second, so that a lost leader goes unnoticed.
const leaderPatience = 5 * time.Second

// leaderPause separates two attempts unless the leader changes first.
const leaderPause = 100 * time.Millisecond

// repeat says whether a request with an unknown outcome may be retried.
type repeat int

const (
	once  repeat = iota // not idempotent
	again               // idempotent
	read                // read-only
)

// forwardPrefix precedes the API's paths on the cluster port.
const forwardPrefix = "/forward"

type forwardedKey struct{}

// Forwarded serves h, a handler from New, under /forward for other nodes. peer
// identifies the caller by its certificate; only cluster members are accepted. A
// request counts as forwarded because it arrived here, not because of a header,
// and is never forwarded again.
func Forwarded(h http.Handler, peer func(*http.Request) (node string, known bool)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		node, known := peer(r)
		path, under := strings.CutPrefix(r.URL.Path, forwardPrefix)
		if !known || !under || !strings.HasPrefix(path, "/") {
			writeJSON(w, http.StatusForbidden, api.Error{Message: "this node is not one that may ask others; ask a manager (dhow swarm update --worker-requests)"})
			return
		}
		r2 := r.Clone(context.WithValue(r.Context(), forwardedKey{}, node))
		r2.URL.Path, r2.URL.RawPath = path, strings.TrimPrefix(r.URL.RawPath, forwardPrefix)
		h.ServeHTTP(w, r2)
	})
}

// forwarded reports whether another node has passed r on.
func forwarded(r *http.Request) bool { return r.Context().Value(forwardedKey{}) != nil }

// onLeader registers a handler of the cluster's state: it runs on the node that leads.
func (s *server) onLeader(pattern string, rep repeat, h managerHandler) {
	s.handle(pattern, s.leading(rep, s.withManager(h)))
}

// leading makes h run on the node that leads, wherever a request arrives.
func (s *server) leading(rep repeat, h handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		if s.Cluster == nil {
			return h(w, r)
		}
		if rep == read {
			stale, err := wantsStale(r)
			if err != nil {
				return err
			}
			if stale || s.readOnly(r) {
				return s.readStale(w, r, h)
			}
		}
		if forwarded(r) {
			return s.leadForwarded(w, r, rep, h)
		}
		return s.explainOutage(w, r, rep, h, s.lead(w, r, rep, h))
	}
}

func wantsStale(r *http.Request) (bool, error) {
	switch c := r.URL.Query().Get("consistency"); c {
	case "", "consistent":
		return false, nil
	case "stale":
		return true, nil
	default:
		return false, invalid("consistency: %q is neither consistent nor stale", c)
	}
}

// lead runs h if this node leads, and forwards the request otherwise. It waits and
// retries while there is no leader or the chosen node has lost leadership.
func (s *server) lead(w http.ResponseWriter, r *http.Request, rep repeat, h handler) error {
	body, err := keepBody(r)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(r.Context(), leaderPatience)
	defer cancel()
	maybe := false // an earlier attempt may have succeeded
	for {
		changed := s.Cluster.LeaderChanged()
		err := s.leadOnce(w, r, body, rep, h, maybe)
		retry, unknown := undone(err, rep)
		if err == nil || begun(w) || !retry || !body.whole || !wait(ctx, changed) {
			if maybe && retry && !unknown && rep != read { // it was not done this time
				err = say(cluster.ErrLeaderLost, "%v", err)
			}
			return toLookAt(err)
		}
		maybe = maybe || unknown
	}
}

// toLookAt adds advice to the error of a request whose outcome is unknown.
func toLookAt(err error) error {
	if !errors.Is(err, cluster.ErrLeaderLost) {
		return err
	}
	return fmt.Errorf("%w; look whether it has been done before you try again", err)
}

func (s *server) leadOnce(w http.ResponseWriter, r *http.Request, body *kept, rep repeat, h handler, maybe bool) error {
	leader, known := s.Cluster.Leader()
	local := s.Cluster.Local()
	switch {
	case local.State == cluster.Broken && !known:
		return say(cluster.ErrInSwarm, "%s", local.Error)
	case !known:
		return s.noLeader(local)
	case leader != s.Cluster.Self():
		return s.pass(w, r, leader, passing{body: body, toLeader: true, maybe: maybe, inspect: s.settle(r)})
	}
	err := s.leadHere(w, body.request(r), rep, h)
	if maybe && r.Method == http.MethodDelete && errors.Is(err, runtime.ErrNotFound) {
		return noContent(w, nil) // an earlier attempt succeeded
	}
	return err
}

// noLeader explains what an election needs. The other nodes may still have a
// leader; a node that is cut off from it cannot know.
func (s *server) noLeader(local cluster.LocalStatus) error {
	return fmt.Errorf("no manager leads the cluster, as far as this node hears: a majority of its managers (%s) has to be up and connected. "+
		"Another node may hear more: ask there, and look at this one's network. "+
		"If machines have new addresses, `dhow swarm join ADDRESS` with that of another manager reconnects this node. "+
		"If most of them are lost for good, `dhow swarm init --force-new-cluster` on one that is left goes on with what it has; "+
		"--stale reads what the nearest manager has: %w", s.managersByName(local), cluster.ErrNotLeader)
}

// managersByName lists the managers, and which are down.
func (s *server) managersByName(local cluster.LocalStatus) string {
	var names []string
	if local.Manager {
		names = append(names, s.Facts.Hostname)
	}
	for _, p := range local.Managers {
		name := p.Hostname
		if name == "" {
			name = p.ID
		}
		if p.Down {
			name += " (down)"
		}
		names = append(names, name)
	}
	return strings.Join(names, ", ")
}

// settle delays a response until this node has received the change from the
// leader, because the client's next request may depend on it.
func (s *server) settle(r *http.Request) func([]byte) {
	if r.Method != http.MethodPost || r.URL.Path != "/networks/create" {
		return nil
	}
	return func(answer []byte) {
		var made network.CreateResponse
		if json.Unmarshal(answer, &made) != nil {
			return
		}
		ctx, cancel := context.WithTimeout(r.Context(), downTime)
		defer cancel()
		for {
			if _, here := s.Node.Network(made.ID); here || !wait(ctx, nil) {
				return
			}
		}
	}
}

// undone reports whether the request that ended with err may be sent again,
// and whether it may have been carried out all the same.
func undone(err error, rep repeat) (retry, unknown bool) {
	switch {
	case errors.Is(err, cluster.ErrLeaderLost):
		return rep != once, true
	case errors.Is(err, cluster.ErrNotLeader), errors.Is(err, runtime.ErrUnavailable):
		return true, false
	}
	return false, false
}

func begun(w http.ResponseWriter) bool {
	t, ok := w.(*tracker)
	return ok && t.begun
}

// wait returns at the next change or after a moment; false when ctx is over first.
func wait(ctx context.Context, changed <-chan struct{}) bool {
	if ctx.Err() != nil { // cancellation takes priority over a change
		return false
	}
	timer := time.NewTimer(leaderPause)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-changed:
	case <-timer.C:
	}
	return true
}

// leadHere runs h on this node, which leads.
func (s *server) leadHere(w http.ResponseWriter, r *http.Request, rep repeat, h handler) error {
	if rep == read {
		if err := s.verify(r.Context()); err != nil {
			return err
		}
	}
	s.sayConsistency(w, "consistent")
	return h(w, r)
}

// leadForwarded serves a request from a node that believes this one leads. If it
// does not, the sender finds the leader and retries.
func (s *server) leadForwarded(w http.ResponseWriter, r *http.Request, rep repeat, h handler) error {
	leader, known := s.Cluster.Leader()
	err := fmt.Errorf("node %s: %w", s.Cluster.Self(), cluster.ErrNotLeader)
	if known && leader == s.Cluster.Self() {
		err = s.leadHere(w, r, rep, h)
	}
	switch retry, unknown := undone(err, once); {
	case begun(w):
	case unknown:
		w.Header().Set(api.OutcomeHeader, api.OutcomeUnknown)
	case retry:
		w.Header().Set(api.OutcomeHeader, api.OutcomeNone)
	}
	return err
}

// readStale answers from this node's copy of the state, or if it has none from a manager's.
func (s *server) readStale(w http.ResponseWriter, r *http.Request, h handler) error {
	if s.Cluster.Local().Manager {
		s.sayConsistency(w, "stale")
		return h(w, r)
	}
	if forwarded(r) {
		return fmt.Errorf("node %s is no manager: %w", s.Cluster.Self(), cluster.ErrNotLeader)
	}
	body, err := keepBody(r)
	if err != nil {
		return err
	}
	err = fmt.Errorf("no manager is known: %w", cluster.ErrUnreachable)
	for _, m := range s.managers() {
		if err = s.pass(w, r, m, passing{body: body}); err == nil || begun(w) {
			return err
		}
	}
	return err
}

// managers are the IDs of the managers other than this node, those that are up first.
func (s *server) managers() []string {
	var up, down []string
	for _, p := range s.Cluster.Peers() {
		switch {
		case p.Role == "worker":
		case p.Down:
			down = append(down, p.ID)
		default:
			up = append(up, p.ID)
		}
	}
	return append(up, down...)
}

// sayConsistency sets the headers that describe how current the response is.
func (s *server) sayConsistency(w http.ResponseWriter, kind string) {
	h := w.Header()
	h.Set(api.ConsistencyHeader, kind)
	var index uint64 // 0 on a worker
	if m, err := s.Node.Manager(); err == nil {
		index = m.Index()
	}
	h.Set(api.IndexHeader, strconv.FormatUint(index, 10))
	if leader, known := s.Cluster.Leader(); known {
		h.Set(api.LeaderHeader, leader)
	} else {
		h.Del(api.LeaderHeader)
	}
}
