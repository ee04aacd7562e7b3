package port

import (
	"context"
	"errors"
	"syscall"
)

// safeSegment is the TCP segment size that fits IPv6's minimum MTU of 1280 bytes.
const safeSegment = 1280 - 40 - 20

type smallSegmentsKey struct{}

// WithSmallSegments makes Dial treat an HTTP connection like one of Raft or a session.
// Those use small TCP segments, so that a cluster survives a path that silently drops
// large packets, and can report it. HTTP carries images and volumes, and by default
// uses the whole MTU.
func WithSmallSegments(ctx context.Context) context.Context {
	return context.WithValue(ctx, smallSegmentsKey{}, true)
}

// segmentLimit returns the net.Dialer.Control for a connection, or nil. The SYN announces
// the limit, so it holds in both directions.
func segmentLimit(ctx context.Context, proto string) func(_, _ string, c syscall.RawConn) error {
	if proto == ProtoHTTP && ctx.Value(smallSegmentsKey{}) == nil {
		return nil
	}
	return func(_, _ string, c syscall.RawConn) error {
		var setErr error
		err := c.Control(func(fd uintptr) {
			setErr = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, safeSegment)
		})
		return errors.Join(err, setErr)
	}
}
