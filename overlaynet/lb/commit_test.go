package lb_test

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/dhow-project/dhow/overlaynet/nettest"
)

// countAfterNAT counts packets by whether they were translated. It drops them, so that
// the kernel tracks no flow and each packet passes the pool's rule.
const countAfterNAT = `table ip count {
	counter missed {}
	counter translated {}
	chain after {
		type filter hook prerouting priority -90;
		ip daddr 10.1.9.1 counter name missed drop
		udp dport 9 counter name translated drop
	}
}`

func TestNoPacketMissesAPoolThatChanges(t *testing.T) {
	if !nettest.InHost(t) {
		return
	}
	l := newVIPLab(t)
	client, backends := l.run(1, 2), []box{l.run(1, 3), l.run(1, 4), l.run(1, 5)}
	l.serve(1, 1, false, backends...)
	nettest.Run(t, "nft", countAfterNAT)
	var conn net.Conn
	nettest.Must(t, nettest.In(t, client.path, func() (err error) {
		conn, err = net.Dial("udp", "10.1.9.1:9")
		return err
	}))
	defer conn.Close()

	ctx, stop := context.WithCancel(t.Context())
	var sender sync.WaitGroup
	sender.Go(func() {
		for ctx.Err() == nil {
			_, _ = conn.Write(nil) // the counters show what arrived
		}
	})
	for i := range 600 {
		l.serve(1, 1, i%10 == 0, backends[i%2:]...)
	}
	stop()
	sender.Wait()

	for name, wantNone := range map[string]bool{"missed": true, "translated": false} {
		if got := nettest.Run(t, "nft", "list", "counter", "ip", "count", name); strings.Contains(got, "packets 0 ") != wantNone {
			t.Error(got)
		}
	}
}
