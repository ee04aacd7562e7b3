package follow

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
)

func TestEventsResumeAfterANodeWasUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFakeDaemon()
		d.edit("a", reconnect)
		d.write("b1")
		expect := startEvents(t.Context(), t, d, time.Time{})
		expect("b1@b")
		for _, event := range []string{"b2", "b3"} {
			d.edit("b", func(n *fakeNode) { n.removed = true })
			time.Sleep(time.Second)
			d.write(event)
			d.edit("b", func(n *fakeNode) { n.removed = false })
			expect(event + "@b")
		}
	})
}

// The fake daemon ends a stream with Until at once, like a node that drops its reader.
func TestEventsCatchUpAfterAnEarlyEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFakeDaemon()
		d.write("a1")
		expect := startEventsWith(t.Context(), t, d, EventOptions{Since: time.Now(), Until: time.Now().Add(time.Minute), CatchUp: true})
		time.Sleep(time.Minute - time.Millisecond)
		d.write("a2")
		expect("a1@", "a2@", "end: <nil>")
	})
}

// silentPeers is a daemon whose peers never answer.
type silentPeers struct{ *fakeDaemon }

func (d silentPeers) EventsOf(ctx context.Context, node string, since, until time.Time, f client.Filters, each func(api.EventMessage) error) error {
	if node != "" {
		<-ctx.Done()
		return ctx.Err()
	}
	return d.fakeDaemon.EventsOf(ctx, node, since, until, f, each)
}

func TestUnsortedEventsDoNotWaitForASilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, began := newFakeDaemon(), time.Now()
		d.write("a1", "b2")
		startEventsWith(t.Context(), t, silentPeers{d}, EventOptions{Since: began.Add(-1), Unsorted: true})("a1@a")
		if waited := time.Since(began); waited != 0 {
			t.Errorf("waited %s", waited)
		}
	})
}
