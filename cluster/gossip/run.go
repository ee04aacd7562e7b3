package gossip

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"
)

// retryInterval is the base delay between reconnection attempts.
const retryInterval = time.Second

// Run repairs the pool until ctx ends. While this node is alone it contacts all
// known addresses. It occasionally contacts dead members, to heal partitions and
// find nodes that moved. It also synchronises with nodes whose member list has
// diverged.
func (g *Gossip) Run(ctx context.Context) error {
	retry := time.NewTimer(jitter(retryInterval))
	defer retry.Stop()
	for {
		changed := g.Changed()
		if _, moved := g.table.lost(); len(moved) > 0 {
			g.pushPull(moved)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case addr := <-g.diverged:
			g.pushPull([]string{addr})
		case <-g.seeded:
			if members := g.Members(); g.countAlive(members) == 0 {
				g.pushPull(g.addresses(members))
			}
		case <-retry.C:
			retry.Reset(jitter(g.retry()))
		}
	}
}

// retry makes one round of attempts and returns the delay until the next. The delay
// keeps the cluster's total rate of attempts independent of its size.
func (g *Gossip) retry() time.Duration {
	members := g.Members()
	live := g.countAlive(members)
	if live == 0 {
		g.pushPull(g.addresses(members))
		return retryInterval
	}
	if all := g.missing(members); len(all) > 0 {
		g.pushPull([]string{all[rand.IntN(len(all))]})
	}
	return retryInterval * time.Duration(1+live/5)
}

// missing returns the addresses of dead members, and the seeds at which no member is
// known. The seeds unite groups that formed apart after all addresses changed.
func (g *Gossip) missing(members []Member) []string {
	addrs, _ := g.table.lost()
	taken := make(map[string]bool, len(members))
	for _, m := range members {
		taken[m.Gossip] = true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, seed := range g.known {
		if !taken[seed] {
			addrs = append(addrs, seed)
		}
	}
	return addrs
}

// countAlive counts the others.
func (g *Gossip) countAlive(members []Member) (n int) {
	for _, m := range members {
		if m.Alive && m.Node != g.cfg.Node {
			n++
		}
	}
	return n
}

// pushPull exchanges member lists with addrs. It ignores failures, because Run retries.
func (g *Gossip) pushPull(addrs []string) {
	if addrs = g.others(addrs); len(addrs) == 0 {
		return
	}
	if n, err := g.list.Join(addrs); n == 0 && err != nil {
		g.log.Debug("nobody answers", "addresses", addrs, "error", err)
	}
}

// addresses are all that are known of others.
func (g *Gossip) addresses(members []Member) []string {
	g.mu.Lock()
	all := slices.Clone(g.known)
	g.mu.Unlock()
	for _, m := range members {
		if m.Node != g.cfg.Node && !m.Left {
			all = append(all, m.Gossip)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
