package probe

import (
	"context"
	"errors"
	"sync"
	"time"
)

const (
	// thoroughCopies is how often a thorough exchange tries each probe. An alarm needs
	// `confirmations` such exchanges, so 24 losses in a row.
	thoroughCopies = 8

	datagramGap    = 10 * time.Millisecond // between copies, because losses come in bursts
	connectGap     = 50 * time.Millisecond
	connectTimeout = time.Second
)

func (r Request) copies() int {
	if r.Thorough {
		return thoroughCopies
	}
	return 1
}

// sendDatagrams sends the UDP probes of an exchange.
func (p *Prober) sendDatagrams(ctx context.Context, req Request, to Node) Outcomes {
	out := Outcomes{}
	for i := range req.copies() {
		if i > 0 && !sleep(ctx, datagramGap) {
			break
		}
		for _, c := range datagrams(req.Checks) {
			size := minSize
			if c == TunnelMTU {
				size = req.Size
			}
			switch err := p.net.Send(c, to, []byte(token(req.Nonce, c)), size); {
			case err == nil:
				out[c] = sent
			case errors.Is(err, ErrDenied) && out[c] != sent:
				out[c] = denied
			}
		}
	}
	return out
}

// connectAll runs the TCP probes of an exchange, all at once.
func (p *Prober) connectAll(ctx context.Context, req Request, to Node) Outcomes {
	out := Outcomes{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, c := range req.Checks {
		if !c.isTCP() {
			continue
		}
		wg.Go(func() {
			outcome := p.connect(ctx, to.addr(c), req.copies())
			mu.Lock()
			defer mu.Unlock()
			out[c] = outcome
		})
	}
	wg.Wait()
	return out
}

// connect starts overlapping attempts until one succeeds. The kernel alone would take
// minutes to repeat a lost SYN as often.
func (p *Prober) connect(ctx context.Context, addr string, attempts int) Outcome {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	results := make(chan error, attempts)
	attempt := func() {
		ctx, cancel := context.WithTimeout(ctx, connectTimeout)
		defer cancel()
		err := p.net.Connect(ctx, addr)
		results <- err
		if !errors.Is(err, ErrNoConnection) {
			stop()
		}
	}
	var wg sync.WaitGroup
	for i := 0; i < attempts && (i == 0 || sleep(ctx, connectGap)); i++ {
		wg.Go(attempt)
	}
	wg.Wait()
	close(results)
	outcome := lost
	for err := range results {
		if err == nil {
			return passed
		}
		if !errors.Is(err, ErrNoConnection) {
			outcome = ""
		}
	}
	return outcome
}

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
