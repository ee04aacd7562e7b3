package daemon

import (
	"testing"
	"time"
)

// A part in the cluster that does not end must not keep the machine from going down.
func TestADepartureIsNotWaitedForForEver(t *testing.T) {
	d := newDeparture()
	if d.leave(time.Millisecond) {
		t.Error("it has left, though nothing has ended")
	}
	<-d.requested
	close(d.left)
	if !d.leave(time.Minute) {
		t.Error("it has left, and is waited for")
	}
}
