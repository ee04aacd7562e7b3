package cluster

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// CloneReportInterval is how often a refused machine reports to the leader.
const CloneReportInterval = 5 * time.Second

const (
	cloneExpiry = 6 * CloneReportInterval
	maxClones   = 8 // listed for one node
)

// clones holds the refused machines that have reported lately. It is not replicated:
// they report to the next leader too, and a warning ends when its clone is switched off.
type clones struct {
	mu   sync.Mutex
	seen map[string]map[netip.Addr]time.Time // guarded by mu; by node
}

// note records a report and returns true for a new clone.
func (c *clones) note(node string, addr netip.Addr, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.seen == nil {
		c.seen = map[string]map[netip.Addr]time.Time{}
	}
	if c.seen[node] == nil {
		c.seen[node] = map[netip.Addr]time.Time{}
	}
	c.expireLocked(node, now)
	_, known := c.seen[node][addr]
	if !known && len(c.seen[node]) == maxClones {
		return false
	}
	c.seen[node][addr] = now
	return !known
}

func (c *clones) forget(node string, addr netip.Addr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.seen[node], addr)
}

func (c *clones) expireLocked(node string, now time.Time) {
	maps.DeleteFunc(c.seen[node], func(_ netip.Addr, at time.Time) bool { return now.Sub(at) > cloneExpiry })
}

// problems returns a sentence for each clone of a node.
func (c *clones) problems(node string, now time.Time) (out []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.expireLocked(node, now)
	for addr := range c.seen[node] {
		out = append(out, fmt.Sprintf("cloned: the machine at %s has a copy of this node's identity and is refused; "+
			"switch it off, or run the line from `dhow swarm join-token worker` on it", addr))
	}
	slices.Sort(out)
	return out
}

// NoteClone warns, in the log and among the node's problems, of a refused machine.
func (m *Manager) NoteClone(node string, addr netip.Addr) {
	if n := m.store.Snapshot().Node(node); n != nil && m.clones.note(node, addr, time.Now()) {
		m.log.Warn("a clone of a node is refused", "node", node, "host", n.Hostname, "addr", n.Addr, "clone", addr)
	}
}

// ForgetClone ends the warning of NoteClone.
func (m *Manager) ForgetClone(node string, addr netip.Addr) { m.clones.forget(node, addr) }
