package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	dialStagger = 250 * time.Millisecond // after which the next manager is dialled in parallel
	dialTimeout = 2 * time.Second
)

// leaderHint is what the end of a session says about the next leader.
type leaderHint struct {
	next string // the leader named its successor
	lost string // or it did not, and may be dead
}

// connection is a stream on which a leader has welcomed this node.
type connection struct {
	leader string
	stream clientStream
	terms  Terms
}

// attempt is the outcome of a hello to one manager.
type attempt struct {
	connection
	redirect string // the leader, according to a manager that refused
	err      error
}

// findLeader returns a connection that lives until ctx ends. Unless this node
// leads, it dials the managers at short intervals and follows their redirections.
func (c *Client) findLeader(ctx context.Context, local *Server, hint leaderHint) (connection, error) {
	if local != nil {
		a := c.handshake(ctx, c.cfg.Node, local.pipe(ctx), hint.lost)
		return a.connection, a.err
	}
	results, dialled := make(chan attempt), map[string]context.CancelFunc{}
	defer func() {
		for _, cancel := range dialled {
			cancel()
		}
	}()
	var failures []error
	for queue := c.candidates(hint.next); len(queue) > 0 || len(failures) < len(dialled); {
		var stagger <-chan time.Time
		if len(queue) > 0 {
			node := queue[0]
			queue = queue[1:]
			if node == "" || node == c.cfg.Node || dialled[node] != nil {
				continue
			}
			dialled[node], stagger = c.dial(ctx, node, hint.lost, results), time.After(dialStagger)
		}
		select {
		case <-ctx.Done():
			return connection{}, context.Cause(ctx)
		case <-stagger:
		case a := <-results:
			if a.err == nil {
				delete(dialled, a.leader)
				return a.connection, nil
			}
			failures, queue = append(failures, a.err), slices.Insert(queue, 0, a.redirect)
		}
	}
	return connection{}, cmp.Or(errors.Join(failures...), errors.New("no manager is known"))
}

// candidates lists the managers to dial, the most likely leader first.
func (c *Client) candidates(first string) []string {
	seen := c.View().Managers()
	rand.Shuffle(len(seen), func(i, j int) { seen[i], seen[j] = seen[j], seen[i] })
	return slices.Concat([]string{first}, c.cfg.Managers(), seen)
}

// dial starts an attempt. The returned function abandons it and closes its stream.
func (c *Client) dial(ctx context.Context, node, lost string, results chan<- attempt) context.CancelFunc {
	ctx, abandon := context.WithCancel(ctx)
	go func() {
		streamCtx, cancel := context.WithCancel(ctx)
		timeout := time.AfterFunc(dialTimeout, cancel)
		st, err := dialGRPC(streamCtx, node, c.cfg.Dial)
		timeout.Stop()
		a := attempt{err: err}
		if err == nil {
			a = c.handshake(ctx, node, st, lost)
		}
		if a.err != nil {
			a.err = fmt.Errorf("call manager %s: %w", node, a.err)
			cancel()
		}
		_ = send(ctx, results, a) // fails only if the attempt was abandoned
	}()
	return abandon
}

// handshake sends the hello and receives the answer, which may take an election.
func (c *Client) handshake(ctx context.Context, node string, st clientStream, lost string) attempt {
	h := &hello{Protocol: protocol, Description: c.cfg.Describe().bounded(), Boot: c.cfg.Boot, Lost: lost}
	c.replica.fillHello(h)
	if err := st.send(&fromClient{Hello: h}); err != nil {
		return attempt{err: err}
	}
	m, err := st.receive()
	switch {
	case err != nil:
		return attempt{err: err}
	case m.Bye != nil:
		if m.Bye.Clone && c.cfg.Refused != nil {
			c.cfg.Refused(m.Bye.Reason)
		}
		return attempt{redirect: m.Bye.Leader, err: errors.New(m.Bye.Reason)}
	}
	if c.cfg.Vet != nil {
		if err := c.cfg.Vet(ctx, node, m.Welcome.Sole); err != nil {
			return attempt{err: err}
		}
	}
	return attempt{connection: connection{node, st, m.Welcome.Terms}}
}
