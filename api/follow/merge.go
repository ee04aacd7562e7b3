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
func (c *Cluster) mergeLogs(ctx context.Context, list []Container, req runtime.LogOptions, each func(Line) error) error {
	req.Follow = false
	g, ctx := errgroup.WithContext(ctx)
	sources := make([]chan Line, len(list))
	for i := range list {
		sources[i] = make(chan Line, readAhead)
		g.Go(func() error { return c.sendLog(ctx, &list[i], req, sources[i]) })
	}
	g.Go(func() error { return merge(sources, each) })
	return g.Wait()
}

// sendLog sends copies of a container's lines and closes the channel.
func (c *Cluster) sendLog(ctx context.Context, ct *Container, req runtime.LogOptions, to chan<- Line) error {
	defer close(to)
	_, err := c.readLog(ctx, ct, req, func(l Line) error {
		both := slices.Concat(l.Stamp, l.Text)
		l.Stamp, l.Text = both[:len(l.Stamp)], both[len(l.Stamp):]
		select {
		case to <- l:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	})
	if client.IsNotFound(err) || c.Lost(*ct, err) {
		return nil // the container was removed, or its node is missing
	}
	return err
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
