package probe

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// The pauses between rounds.
const (
	idleInterval    = 10 * time.Second // while all is well
	troubleInterval = 3 * time.Second
	confirmInterval = time.Second // while an alarm is about to change
	recheckDelay    = time.Second // firewall rules change in bursts
)

// Prober probes a node's neighbours and answers their probes.
type Prober struct {
	self    string // node ID
	net     Network
	log     *slog.Logger
	inbox   inbox
	survey  atomic.Pointer[survey] // the latest; nil before the first
	suspect chan struct{}          // capacity 1: a check failed in a neighbour's exchange
	recheck chan struct{}          // capacity 1: see Recheck

	// Only Run uses these.
	alarms  alarms
	turn    int // selects the neighbour of the next spot check
	pathMTU int // as last measured; 0: never
}

// New returns the prober of the node with this ID.
func New(self string, net Network, log *slog.Logger) *Prober {
	return &Prober{
		self: self, net: net, log: log, suspect: make(chan struct{}, 1), recheck: make(chan struct{}, 1),
		inbox: inbox{receive: net.Receive}, alarms: alarms{raised: map[fault]string{}},
	}
}

// Run probes until ctx ends, and calls report whenever this node's problems change.
// While all is well, a round is one cheap exchange. Otherwise it surveys all neighbours.
func (p *Prober) Run(ctx context.Context, report func(problems []string)) error {
	for sleep(ctx, p.pause()) {
		if !p.lastSurvey().failed() && len(p.alarms.raised) == 0 && !p.awaitTrouble(ctx) {
			break
		}
		t := p.net.Targets()
		s := p.surveyNodes(ctx, t, t.Neighbours)
		if len(s) == 0 {
			s = p.surveyNodes(ctx, t, t.Fallback)
		}
		p.survey.Store(&s)
		found := p.explain(ctx, t, s.blame())
		if ctx.Err() == nil && p.record(found) {
			report(p.alarms.list())
		}
	}
	return ctx.Err()
}

// Recheck brings the next spot check forward. It does not block.
func (p *Prober) Recheck() {
	select {
	case p.recheck <- struct{}{}:
	default:
	}
}

func (p *Prober) pause() time.Duration {
	if len(p.alarms.pending) > 0 {
		return confirmInterval
	}
	return troubleInterval
}

// awaitTrouble makes spot checks until one of this node or a neighbour fails. It returns
// false if ctx ends first.
func (p *Prober) awaitTrouble(ctx context.Context) bool {
	for p.spotCheck(ctx, p.net.Targets()) {
		select {
		case <-ctx.Done():
			return false
		case <-p.suspect:
			return true
		case <-p.recheck:
			if !sleep(ctx, recheckDelay) {
				return false
			}
		case <-time.After(idleInterval):
		}
	}
	return ctx.Err() == nil
}

func (p *Prober) lastSurvey() survey {
	if s := p.survey.Load(); s != nil {
		return *s
	}
	return nil
}

// spotCheck makes one exchange with the next node that responds. It returns false if a
// check failed.
func (p *Prober) spotCheck(ctx context.Context, t Targets) bool {
	p.turn = (p.turn + 1) % max(len(t.Neighbours), 1)
	for _, n := range slices.Concat(t.Neighbours[p.turn:], t.Neighbours[:p.turn], t.Fallback) {
		got, err := p.exchange(ctx, Request{From: t.Self, To: n, Checks: allChecks, Size: min(t.MTU, maxSize)})
		if err == nil {
			return !got.failed()
		}
	}
	return true
}

// surveyNodes probes nodes thoroughly, and leaves out those that do not respond.
func (p *Prober) surveyNodes(ctx context.Context, t Targets, nodes []Node) survey {
	s := make(survey, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			got, err := p.exchange(ctx, Request{From: t.Self, To: n, Checks: allChecks, Size: min(t.MTU, maxSize), Thorough: true})
			if err != nil {
				p.log.Debug("probe without a result", "peer", n.ID, "error", err)
				return
			}
			s[i] = got
		})
	}
	wg.Wait()
	return slices.DeleteFunc(s, func(got path) bool { return got.peer.ID == "" })
}

// explain words each fault. For a fault of the MTU it measures the path first.
func (p *Prober) explain(ctx context.Context, t Targets, faults map[fault][]Node) map[fault]string {
	found := map[fault]string{}
	for f, peers := range faults {
		if f.check != TunnelMTU {
			found[f] = explainBlock(f, t.Self, peers)
			continue
		}
		mtu, err := p.measureMTU(ctx, t, peers[0], p.pathMTU)
		if err != nil {
			p.log.Debug("measure the path MTU", "peer", peers[0].ID, "error", err)
			continue
		}
		p.pathMTU, found[f] = mtu, explainMTU(mtu, t, peers)
	}
	return found
}

// record updates the alarms, logs their changes and reports whether there were any.
func (p *Prober) record(found map[fault]string) bool {
	raised, cleared := p.alarms.update(found)
	for _, problem := range raised {
		p.log.Warn("traffic between nodes is dropped", "problem", problem)
	}
	for _, problem := range cleared {
		label, _, _ := strings.Cut(problem, ": ")
		p.log.Info("a problem between nodes is no longer seen", "problem", label)
	}
	return len(raised)+len(cleared) > 0
}
