package probe

import (
	"context"
	"sync"
	"time"
)

const (
	// A datagram leaves before the message that announces it, so it is rarely late. The
	// wait counts polls instead of time, so that a stall of this process does not use it up.
	polls   = 10
	pollGap = 25 * time.Millisecond

	inboxSize = 512 // tokens in each of the two generations
)

// token is the payload of a datagram.
func token(nonce string, c Check) string { return nonce + string(c) }

// inbox remembers the latest datagrams for all exchanges in progress.
type inbox struct {
	receive func() [][]byte

	mu            sync.Mutex
	recent, older map[string]bool // guarded by mu
}

// await returns the checks whose datagrams have arrived, and waits briefly for missing ones.
func (b *inbox) await(ctx context.Context, nonce string, checks []Check) []Check {
	want := datagrams(checks)
	for i := 0; ; i++ {
		got := b.poll(nonce, want)
		if len(got) == len(want) || i == polls || !sleep(ctx, pollGap) {
			return got
		}
	}
}

func (b *inbox) poll(nonce string, want []Check) (got []Check) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, payload := range b.receive() {
		if b.recent == nil || len(b.recent) == inboxSize {
			b.older, b.recent = b.recent, map[string]bool{}
		}
		b.recent[string(payload)] = true
	}
	for _, c := range want {
		if t := token(nonce, c); b.recent[t] || b.older[t] {
			got = append(got, c)
		}
	}
	return got
}
