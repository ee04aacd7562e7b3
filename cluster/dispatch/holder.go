package dispatch

import (
	"context"
	"maps"
	"slices"
	"time"
)

// leaseHolder keeps a node's lease with one running system, which ClientConfig.Boot
// identifies. It catches the clones whose hardware looks like the original's.
//
// A session from another boot usually follows a reboot, so it gets its tasks at
// once. Its lease and its reports wait until the holder's lease has ended. If the
// holder reconnects in the meantime, both are running, and the newcomer is a clone.
//
// Older releases send no boot and are not checked.
type leaseHolder struct {
	boot   string
	until  time.Time       // the end of its lease
	rivals map[string]bool // other boots that have connected; true: a proven clone
}

// maxRivals bounds the memory that one node can occupy.
const maxRivals = 64

// connect notes a new session. For the holder's session it returns the rivals that
// a heartbeat will expose. The hello proves nothing, because it may have waited in
// a queue while its machine rebooted.
func (h *leaseHolder) connect(boot string, now, until time.Time) (rivals []string) {
	switch {
	case boot == "":
	case h.acquire(boot, now, until):
		return slices.Collect(maps.Keys(h.rivals))
	case h.rivals == nil:
		h.rivals = map[string]bool{boot: false}
	case !h.rivals[boot] && len(h.rivals) < maxRivals:
		h.rivals[boot] = false
	}
	return nil
}

// acquire gives or extends the lease, unless another boot still holds it.
func (h *leaseHolder) acquire(boot string, now, until time.Time) bool {
	switch {
	case boot == "":
	case boot != h.boot && now.Before(h.until):
		return false
	case boot != h.boot:
		*h = leaseHolder{boot: boot, until: until}
	case until.After(h.until):
		h.until = until
	}
	return true
}

// expose marks rivals as clones after a heartbeat from boot.
func (h *leaseHolder) expose(boot string, rivals []string) {
	for _, r := range rivals {
		if _, known := h.rivals[r]; known && boot == h.boot {
			h.rivals[r] = true
		}
	}
}

func (h *leaseHolder) isClone(boot string, now time.Time) bool {
	return h.rivals[boot] && now.Before(h.until)
}

// acquire reports whether the node's lease goes to a session.
func (n *registration) acquire(s *session) bool {
	if !n.holder.acquire(s.boot, time.Now(), n.leaseEnds) {
		return false
	}
	select {
	case <-s.holds:
	default:
		close(s.holds)
		s.term.server.changed.notify() // its volumes count from now on
	}
	return true
}

// trustedDescription ignores the volumes of a boot that may be a clone. The leader would
// take those that it lacks for lost, and stop their tasks on the original.
func (n *registration) trustedDescription() Description {
	d := n.description
	if n.boot != "" && n.boot != n.holder.boot {
		d.Disk = n.holderDisk
	}
	return d
}

// The reasons for which a machine may not act as its node.
const (
	ReasonRunning  = "another machine is running as that node"
	ReasonReplaced = "another machine has taken that node over"
)

// refuseClone returns the answer to a machine that must not act as the node, or nil.
func (t *leaderTerm) refuseClone(ctx context.Context, node string, h *hello) *bye {
	if t.core.Replaced(node, h.Description.Node.Machine) {
		// The refusal is permanent, so it must not rest on a deposed leader's state.
		if t.core.Verify(ctx) != nil {
			return &bye{Reason: reasonNotLeader}
		}
		if t.core.Replaced(node, h.Description.Node.Machine) {
			return &bye{Reason: ReasonReplaced, Clone: true}
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := t.nodes[node]; n != nil && n.holder.isClone(h.Boot, time.Now()) {
		return &bye{Reason: ReasonRunning, Clone: true}
	}
	return nil
}
