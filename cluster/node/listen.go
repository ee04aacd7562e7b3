package node

import (
	"context"
	"fmt"
)

// listen resolves the listen address and opens the cluster port on it.
func (ms *membership) listen() error {
	m := ms.record()
	at, err := m.resolve(m.Listen)
	if err == nil {
		err = ms.port.Listen(at)
	}
	if err != nil {
		err = fmt.Errorf("listen for other nodes on %s: %w; `dhow swarm join --listen-addr ADDRESS OTHER-NODE` sets another address", m.Listen, err)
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
		at, m := ms.port.Addr(), ms.record()
		if want, err := m.resolve(m.Listen); at != nil && err == nil && !sameListener(want, at.String()) {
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

// sameListener compares two host:port. A listener on 0.0.0.0 reports its host as "::".
func sameListener(a, b string) bool {
	return a == b || isWildcard(a) && isWildcard(b) && withPort(a, b) == a
}

// problem explains why this node cannot take part in its cluster, or returns "".
func (ms *membership) problem() string {
	m := ms.record()
	if m == nil {
		return ""
	}
	if ms.standing() == refused {
		return ms.identityProblem()
	}
	if m.Removed {
		return "this node was removed from its cluster and runs nothing of it any more; `dhow swarm leave --force` makes it a machine of its own, which can join again"
	}
	if ms.expiredAndCutOff() {
		return expiredAdvice(ms.n.id.Expiry(), m.Role)
	}
	if problem := ms.identityProblem(); problem != "" {
		return problem
	}
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return ms.listenError
}
