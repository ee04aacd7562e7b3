package node

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"time"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/dispatch"
	"github.com/dhow-project/dhow/cluster/port"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// standingRequest asks whether a machine may act as its node. The zero value, which
// older releases send, asks only whether the node is a member.
type standingRequest struct {
	Claim    cluster.Claim `json:"claim,omitzero"`
	Boot     string        `json:"boot,omitempty"`
	Standing standing      `json:"standing,omitempty"` // in the sender's own opinion
	Early    bool          `json:"early,omitempty"`    // the claim may be refused, but not granted yet
	Leaving  bool          `json:"leaving,omitempty"`  // a clone gives up the node's identity
}

// standingResponse says whether the node belongs to the cluster, and to the machine that asks.
type standingResponse struct {
	Member  bool             `json:"member"`
	Verdict *cluster.Verdict `json:"verdict,omitempty"` // nil from an older release

	// These let the receiver check that the answer does not come from an old copy.
	Leader string  `json:"leader,omitempty"`
	Sole   *uint64 `json:"sole,omitempty"`
}

// isClaim reports whether the sender waits for permission to act as the node.
func (r standingRequest) isClaim() bool {
	return r.Standing == unconfirmed || r.Standing == provisional
}

func (n *Node) standingRequest() standingRequest {
	s := n.machine.current()
	return standingRequest{
		Claim: cluster.Claim{Node: s.Node, Machine: n.machine.id(s), Disk: s.Machine, Earlier: s.Claimed, Force: s.forced},
		Boot:  n.cfg.Boot, Standing: s.standing,
	}
}

// handleStanding serves port.MembershipPath. Only the leader grants a claim, but
// any node with proof against it may refuse it.
func (ms *membership) handleStanding(w http.ResponseWriter, r *http.Request) {
	var req standingRequest
	if !readRequest(w, r, &req) {
		return
	}
	if err := port.Expired(r); err != nil && req.Standing != "" {
		writeError(w, http.StatusForbidden, errorResponse{Message: err.Error()})
		return
	}
	p, _ := port.PeerOf(r)
	relayed := req.Claim.Node == ms.node && p.Node != ms.node && ms.isManager(p)
	if !relayed {
		req.Claim.Node = p.Node
	}
	switch m, reason := ms.currentManager(), ms.disprove(req); {
	case reason != "":
		writeResponse(w, standingResponse{Member: true, Verdict: &cluster.Verdict{Refused: reason}})
	case m == nil || relayed:
		redirect := errorResponse{Message: "this node does not lead", Leader: ms.leader()}
		redirect.Addr, _ = ms.Addr(redirect.Leader) // empty if there is no leader
		writeError(w, http.StatusMisdirectedRequest, redirect)
	case !m.Leading():
		ms.redirectToLeader(w, m)
	default:
		from, _ := netip.ParseAddrPort(r.RemoteAddr) // invalid on a local connection, which no clone has
		resp, err := ms.decideStanding(r.Context(), m, req, from.Addr().Unmap())
		if err != nil {
			writeError(w, status(err), errorResponse{Message: err.Error()})
			return
		}
		writeResponse(w, resp)
	}
}

// disprove returns the reason for which this node knows a claim to be false, or "".
func (ms *membership) disprove(req standingRequest) string {
	switch m := ms.currentManager(); {
	case !req.isClaim():
	case req.Claim.Node == ms.node && req.Boot != ms.n.cfg.Boot && ms.standing() == confirmed:
		// Further clones of the same image are then refused even while this machine is off.
		ms.n.machine.advance()
		ms.client.Refresh()
		return dispatch.ReasonRunning
	case m != nil && m.Outdated(req.Claim):
		return cluster.ReasonOutdated
	}
	return ""
}

// decideStanding is the leader's part of handleStanding.
func (ms *membership) decideStanding(ctx context.Context, m *cluster.Manager, req standingRequest, from netip.Addr) (_ standingResponse, err error) {
	if err := m.Verify(ctx); err != nil {
		return standingResponse{}, err
	}
	node := req.Claim.Node
	if _, member := m.RoleOf(node); !member || req.Standing == "" {
		return standingResponse{Member: member, Leader: ms.node, Sole: m.SoleGeneration()}, nil
	}
	var v cluster.Verdict
	switch {
	case req.Leaving:
		m.ForgetClone(node, from)
	case req.Standing == refused:
		m.NoteClone(node, from)
	case node == ms.node:
		if req.Boot != ms.n.cfg.Boot && ms.standing() == confirmed {
			v.Refused = dispatch.ReasonRunning
		}
	case req.isClaim():
		v, err = ms.decideClaim(ctx, m, req)
	case m.Replaced(node, req.Claim.Disk):
		v.Refused = dispatch.ReasonReplaced
	}
	if v.Granted {
		m.ForgetClone(node, from)
	}
	return standingResponse{Member: true, Verdict: &v}, err
}

// relayTimeout is how long the leader waits for the machine that a claim would replace.
const relayTimeout = time.Second

// decideClaim first relays the claim to the node's known address. An answer proves
// that two machines run, which a session cannot: it outlives a power cut by seconds.
func (ms *membership) decideClaim(ctx context.Context, m *cluster.Manager, req standingRequest) (cluster.Verdict, error) {
	if err := (&stack.Node{Machine: stack.Machine{ID: req.Claim.Machine}}).CheckFacts(); err != nil {
		return cluster.Verdict{}, fmt.Errorf("claim: %w: %w", err, runtime.ErrInvalid)
	}
	limited, cancel := context.WithTimeout(ctx, relayTimeout)
	defer cancel()
	var resp standingResponse
	err := post(limited, ms.port.HTTPClient(req.Claim.Node), "http://"+req.Claim.Node+port.MembershipPath, req, &resp)
	if err == nil && resp.Verdict != nil && resp.Verdict.Refused != "" {
		return cluster.Verdict{Refused: resp.Verdict.Refused}, nil
	}
	ms.excuses.extend(req.Claim.Node)
	if req.Early {
		return cluster.Verdict{}, nil
	}
	return m.Claim(ctx, req.Claim)
}
