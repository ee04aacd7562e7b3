package follow

import (
	"cmp"
	"container/heap"
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/runtime"
)

// readAhead is the number of lines per container that wait for the merge.
const readAhead = 64

// mergeLogs delivers the past output of containers in the order of its
// timestamps. Each log is already sorted, so memory does not grow with its length.
// It returns, for each container, the request that continues its log.
func (c *Cluster) mergeLogs(ctx context.Context, list []Container, req runtime.LogOptions, each func(Line) error) ([]runtime.LogOptions, error) {
	next := make([]runtime.LogOptions, len(list))
	g, ctx := errgroup.WithContext(ctx)
	sources := make([]chan Line, len(list))
	for i := range list {
		sources[i] = make(chan Line, readAhead)
		g.Go(func() (err error) {
			next[i], err = c.sendLog(ctx, &list[i], req, sources[i])
			return err
		})
	}
	g.Go(func() error { return merge(sources, each) })
	return next, g.Wait()
}

// sendLog sends copies of a container's past lines and closes the channel. It returns
// the request for the lines after them.
func (c *Cluster) sendLog(ctx context.Context, ct *Container, req runtime.LogOptions, to chan<- Line) (runtime.LogOptions, error) {
	defer close(to)
	past := req
	past.Follow = false
	latest, err := c.readLog(ctx, ct, past, func(l Line) error {
		both := slices.Concat(l.Stamp, l.Text)
		l.Stamp, l.Text = both[:len(l.Stamp)], both[len(l.Stamp):]
		select {
		case to <- l:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	switch {
	case !latest.IsZero():
		req = after(req, latest)
	case err == nil && req.Tail > 0: // there was nothing to skip
		req.Tail = -1
	}
	if client.IsNotFound(err) || c.Lost(*ct, err) {
		return req, nil // the container was removed, or its node is missing
	}
	return req, err
}

// merge calls each with the lines of all sources, earliest first, until all are closed.
func merge(sources []chan Line, each func(Line) error) error {
	var h heads
	for i, source := range sources {
		if l, open := <-source; open {
			heap.Push(&h, &head{l, i})
		}
	}
	for len(h) > 0 {
		first := h[0]
		if err := each(first.Line); err != nil {
			return err
		}
		if l, open := <-sources[first.source]; open {
			first.Line = l
			heap.Fix(&h, 0)
		} else {
			heap.Pop(&h)
		}
	}
	return nil
}

// head is the next line of one source.
type head struct {
	Line
	source int
}

// heads is a heap ordered by time, then by source. The rest of a long line goes
// first, so that no other line interrupts it.
type heads []*head

func (h heads) Less(i, j int) bool {
	if h[i].Continued != h[j].Continued {
		return h[i].Continued
	}
	return cmp.Or(h[i].Time.Compare(h[j].Time), h[i].source-h[j].source) < 0
}

func (h heads) Len() int      { return len(h) }
func (h heads) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *heads) Push(x any)   { *h = append(*h, x.(*head)) }

func (h *heads) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
