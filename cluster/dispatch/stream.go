package dispatch

import (
	"context"
	"time"
)

// stream is one end of a session's transport. One goroutine may send while
// another receives. Both calls fail once the stream's context has ended.
type stream[Out, In any] struct {
	send    func(*Out) error
	receive func() (*In, error)
}

type (
	serverStream = stream[fromServer, fromClient]
	clientStream = stream[fromClient, fromServer]
)

// rateLimits are the minimum intervals that protect a leader from its many
// remote nodes. The zero value limits nothing.
type rateLimits struct {
	batch       time.Duration // changes within it are sent together
	description time.Duration // storing one can cost a raft command
}

var remoteLimits = rateLimits{batch: maxBatchPause, description: 500 * time.Millisecond}

// pipe connects the server's own node. It passes messages by pointer, so a
// single machine needs no connection and no second copy of its specs.
func (s *Server) pipe(ctx context.Context) clientStream {
	ctx, cancel := context.WithCancelCause(ctx)
	up, down := make(chan *fromClient), make(chan *fromServer)
	go func() { cancel(s.handle(ctx, s.cfg.Node, pipeEnd(ctx, down, up), rateLimits{})) }()
	return pipeEnd(ctx, up, down)
}

func pipeEnd[Out, In any](ctx context.Context, out chan *Out, in chan *In) stream[Out, In] {
	return stream[Out, In]{
		send:    func(m *Out) error { return send(ctx, out, m) },
		receive: func() (*In, error) { return receive(ctx, in) },
	}
}
