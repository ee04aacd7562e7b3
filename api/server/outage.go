package server

import (
	"errors"
	"net/http"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/internal/durable"
)

// readOnly reports whether the only manager cannot write its log. A worker has to ask
// it, and does so only without a session.
func (s *server) readOnly(r *http.Request) bool {
	if s.Outage == nil {
		return false
	}
	if _, err := s.Node.Manager(); err != nil {
		if _, led := s.Cluster.Leader(); led || len(s.managers()) != 1 {
			return false
		}
	}
	return s.Outage(r.Context()).ReadOnly
}

// explainOutage handles a request that no leader has served. It puts a known cause in
// front of err, or answers a read from the only manager's copy.
func (s *server) explainOutage(w http.ResponseWriter, r *http.Request, rep repeat, h handler, err error) error {
	leaderless := errors.Is(err, cluster.ErrNotLeader) || errors.Is(err, cluster.ErrLeaderLost)
	if s.Outage == nil || !leaderless || begun(w) || durable.Full(err) {
		return err
	}
	switch o := s.Outage(r.Context()); {
	case o.Reason == "":
		return err
	case !o.ReadOnly:
		return say(err, "%s. Until then: %v", o.Reason, err)
	case rep == read && r.Method == http.MethodGet:
		return s.readStale(w, r, h)
	case errors.Is(err, cluster.ErrLeaderLost):
		return toLookAt(say(err, "%s", o.Reason))
	default:
		return errors.New(o.Reason) // not a 503, which clients would retry in vain
	}
}
