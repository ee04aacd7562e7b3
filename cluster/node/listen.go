package node

import (
	"context"
	"fmt"
	"time"

	"github.com/dhow-project/dhow/cluster/port"
)

// listen resolves the listen address and opens the cluster port on it.
func (ms *membership) listen() error {
	m := ms.record()
	at, err := resolve(m.Listen)
	if err == nil {
		err = ms.port.Listen(at)
	}
	if err != nil {
		err = fmt.Errorf("listen for other nodes on %s: %w", m.Listen, err)
	}
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.listenError = ""
	if err != nil {
		ms.listenError = err.Error()
	}
	return err
}

// maintainListener retries until the cluster port is open, because a network may
// come up after the daemon. It reopens the port when the configured interface gets a
// new address.
func (ms *membership) maintainListener(ctx context.Context) error {
	last := ""
	for {
		at := ms.port.Addr()
		if want, err := resolve(ms.record().Listen); at != nil && err == nil && !isWildcard(want) && want != at.String() {
			if err := ms.port.CloseListener(); err != nil {
				return err
			}
			at = nil
		}
		if at == nil {
			err := ms.listen()
			switch {
			case err == nil:
				ms.log.Info("listening for other nodes", "addr", ms.port.Addr())
				ms.client.Refresh()
				ms.n.notify()
			case err.Error() != last && ctx.Err() == nil:
				last = err.Error()
				ms.log.Error("not reachable for other nodes", "error", err)
			}
		}
		wait := addrPollInterval
		if ms.port.Addr() == nil {
			wait = retryInterval
		}
		if !sleep(ctx, wait) {
			return ctx.Err()
		}
	}
}

// membershipStatus tells a node whether it still belongs to the cluster.
type membershipStatus struct {
	Member bool `json:"member"`
}

// detectRemoval asks the leader, while there is no session, whether this node is
// still a member. A node that was removed while offline cannot find out otherwise.
func (ms *membership) detectRemoval(ctx context.Context) error {
	wait := retryInterval / 2
	for {
		if !sleep(ctx, wait) {
			return ctx.Err()
		}
		wait = retryInterval
		if ms.client.Leader() != "" || ms.localLeader() != nil {
			ms.setRemoved(false)
			continue
		}
		limited, cancel := context.WithTimeout(ctx, requestTimeout)
		var st membershipStatus
		err := ms.callLeaderOnce(limited, port.StandingPath, struct{}{}, &st)
		cancel()
		if err != nil {
			continue // no leader answered
		}
		if st.Member {
			wait = requestTimeout
		}
		ms.setRemoved(!st.Member)
	}
}

// setRemoved stores whether the cluster has removed this node, and wakes the agent.
func (ms *membership) setRemoved(yes bool) {
	if ms.record().Removed == yes {
		return
	}
	if err := ms.updateRecord(func(m *memberRecord) { m.Removed = yes }); err != nil {
		ms.log.Error("remember whether this node was removed", "error", err)
		return
	}
	ms.log.Warn("standing in the cluster", "removed", yes)
	ms.notify()
	ms.n.notify()
}

// problem explains why this node cannot take part in its cluster, or returns "".
func (ms *membership) problem() string {
	m := ms.record()
	if m == nil {
		return ""
	}
	if m.Removed {
		return "this node was removed from its cluster and runs nothing of it any more; `dhow swarm leave --force` makes it a machine of its own, which can join again"
	}
	if end := ms.n.id.Expiry(); !end.IsZero() && time.Now().After(end) {
		return fmt.Sprintf("the certificate of this node expired at %s, or the clock of this machine is wrong; set the clock, or `dhow swarm leave --force` and join again", end.UTC().Format("2006-01-02 15:04:05 MST"))
	}
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return ms.listenError
}
