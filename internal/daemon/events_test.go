package daemon

import (
	"testing"
	"testing/synctest"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/runtime/events"
)

func TestOnEventsWakesAfterLostEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bus, woken := events.New(), make(chan struct{})
		go onEvents(t.Context(), bus, changesInventory, func() { woken <- struct{}{} })
		synctest.Wait()

		bus.Publish(runtime.Event{Type: "image"})
		for range 10_000 { // overflows the subscription while wake blocks
			bus.Publish(runtime.Event{Type: "container"})
		}
		// A missing or surplus call deadlocks the bubble, which fails the test.
		<-woken // for the image
		<-woken // for the overflow
		bus.Publish(runtime.Event{Type: "volume"})
		<-woken
	})
}
