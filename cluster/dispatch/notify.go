package dispatch

import (
	"context"
	"sync"
	"time"
)

// wakeup tells one goroutine that it has work. Signals coalesce.
type wakeup chan struct{}

func newWakeup() wakeup { return make(wakeup, 1) }

func (w wakeup) signal() { offer(w, struct{}{}) }

// wait consumes the next signal. It returns false if ctx ends first.
func (w wakeup) wait(ctx context.Context) bool {
	_, err := receive(ctx, w)
	return err == nil
}

// take consumes a pending signal and reports whether there was one.
func (w wakeup) take() bool {
	select {
	case <-w:
		return true
	default:
		return false
	}
}

// broadcast wakes any number of goroutines. The zero value is ready to use.
type broadcast struct {
	mu sync.Mutex
	ch chan struct{} // guarded by mu; nil while nobody waits
}

// next returns a channel that the next notify closes.
func (b *broadcast) next() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch == nil {
		b.ch = make(chan struct{})
	}
	return b.ch
}

func (b *broadcast) notify() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ch != nil {
		close(b.ch)
		b.ch = nil
	}
}

// offer sends v unless that would block.
func offer[T any](ch chan<- T, v T) {
	select {
	case ch <- v:
	default:
	}
}

func send[T any](ctx context.Context, ch chan<- T, v T) error {
	select {
	case ch <- v:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func receive[T any](ctx context.Context, ch <-chan T) (v T, err error) {
	select {
	case v = <-ch:
		return v, nil
	case <-ctx.Done():
		return v, context.Cause(ctx)
	}
}

// sleep returns false if ctx ends before d has passed.
func sleep(ctx context.Context, d time.Duration) bool {
	_, err := receive(ctx, time.After(d))
	return err == nil
}
