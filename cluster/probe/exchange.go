package probe

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

const (
	exchangeTimeout = 5 * time.Second
	nonceSize       = 16 // bytes, before hex encoding

	// Sizes of tunnel packets in bytes. Every path carries the smallest.
	minSize = 160
	maxSize = 65535
)

var errMoved = errors.New("the addresses of a node are changing")

// path is the result of an exchange with one node.
type path struct {
	peer                       Node
	in, out                    Outcomes
	hearsOthers, reachesOthers []Check // as in Response
}

func (p path) failed() bool { return p.in.failed() || p.out.failed() }

// exchange runs the checks of req in both directions. An error means that nothing was
// learned.
func (p *Prober) exchange(ctx context.Context, req Request) (path, error) {
	ctx, cancel := context.WithTimeout(ctx, exchangeTimeout)
	defer cancel()
	req.Nonce, req.Checks = newNonce(), p.feasible(req, req.From, req.To)

	out := p.sendDatagrams(ctx, req, req.To)
	connected := make(chan Outcomes, 1)
	go func() { connected <- p.connectAll(ctx, req, req.To) }()
	resp, err := p.net.Call(ctx, req.To.ID, req)
	maps.Copy(out, <-connected)
	if err != nil {
		return path{}, err
	}
	received := p.inbox.await(ctx, req.Nonce, resp.Checks)
	result := path{
		peer: req.To, in: settle(resp.Checks, resp.Sent, received), out: settle(resp.Checks, out, resp.Received),
		hearsOthers: resp.HearsOthers, reachesOthers: resp.ReachesOthers,
	}
	if result.failed() && !p.net.Current() {
		return path{}, errMoved
	}
	return result, ctx.Err()
}

// Serve answers the request of the authenticated node caller. It sends probes only to
// the addresses that the leader has published for that node.
func (p *Prober) Serve(ctx context.Context, caller string, req Request) (Response, error) {
	if len(req.Nonce) != 2*nonceSize || req.Size > maxSize {
		return Response{}, fmt.Errorf("invalid probe: nonce of %d bytes, size %d", len(req.Nonce), req.Size)
	}
	self, _ := p.net.Node(p.self)
	peer, known := p.net.Node(caller)
	if !known || req.From != peer || req.To != self {
		return Response{}, errMoved
	}
	req.Checks = p.feasible(req, self, peer)

	resp := Response{Checks: req.Checks, Sent: p.sendDatagrams(ctx, req, peer)}
	resp.Received = p.inbox.await(ctx, req.Nonce, req.Checks)
	maps.Copy(resp.Sent, p.connectAll(ctx, req, peer))
	if req.Thorough && !p.net.Current() {
		return Response{}, errMoved
	}
	resp.HearsOthers, resp.ReachesOthers = p.lastSurvey().worksWithOthers(caller)
	if resp.Sent.failed() || len(resp.Received) < len(datagrams(req.Checks)) {
		select {
		case p.suspect <- struct{}{}:
		default:
		}
	}
	return resp, ctx.Err()
}

// feasible returns the checks of req that this node can take part in.
func (p *Prober) feasible(req Request, self, peer Node) (checks []Check) {
	for _, c := range p.net.Ready(self, peer) {
		if slices.Contains(req.Checks, c) && (c != TunnelMTU || req.Size >= minSize) {
			checks = append(checks, c)
		}
	}
	return checks
}

// settle combines what the sender and the receiver know of one direction.
func settle(checks []Check, sender Outcomes, received []Check) Outcomes {
	out := Outcomes{}
	for _, c := range checks {
		switch {
		case slices.Contains(received, c):
			out[c] = passed
		case sender[c] == sent:
			out[c] = lost
		default:
			out[c] = sender[c]
		}
	}
	if out[Tunnel] != passed { // then the size is not the cause
		delete(out, TunnelMTU)
	}
	return out
}

func datagrams(checks []Check) []Check { return slices.DeleteFunc(slices.Clone(checks), Check.isTCP) }

func newNonce() string {
	var b [nonceSize]byte
	rand.Read(b[:])
	return hex.EncodeToString(b[:])
}
