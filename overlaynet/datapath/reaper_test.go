package datapath

import (
	"context"
	"testing"

	"github.com/dhow-project/dhow/overlaynet/desired"
)

type forgetful struct {
	Links
	passes chan Flows
}

func (f forgetful) Forget(_ context.Context, flows Flows) error {
	f.passes <- flows
	return nil
}

func TestANewPortGetsASecondPass(t *testing.T) {
	links := forgetful{passes: make(chan Flows, 2)}
	r := NewReaper(links, nil)
	r.add(stale{ports: []desired.Frontend{{Protocol: "udp", Port: 53}}}, true)
	ctx, cancel := context.WithTimeout(t.Context(), maxReapRetry)
	defer cancel()
	passes := 0
	_ = r.Run(ctx, func(error) {
		if len(links.passes) > 0 && len((<-links.passes).Ports) > 0 {
			passes++
		}
		if passes == 2 {
			cancel()
		}
	})
	if passes != 2 || len(r.recheck) > 0 {
		t.Errorf("%d passes, %d ports wait for another", passes, len(r.recheck))
	}
}
