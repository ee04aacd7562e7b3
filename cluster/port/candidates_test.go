package port

import (
	"net"
	"testing"
	"time"

	"github.com/dhow-project/dhow/stack"
)

func TestIdentifyNamesOnlyNodesOfTheCluster(t *testing.T) {
	w := newTestCluster(t)
	a, b := w.add("n1", stack.RoleManager), w.add("n2", stack.RoleWorker)
	if peer, err := a.Identify(t.Context(), b.Addr().String()); err != nil || peer.Node != "n2" || peer.Role != stack.RoleWorker {
		t.Errorf("%+v, %v", peer, err)
	}
	stranger := newTestCluster(t).add("n2", stack.RoleManager)
	if peer, err := a.Identify(t.Context(), stranger.Addr().String()); err == nil {
		t.Errorf("a node of another cluster passes as %+v", peer)
	}
}

func TestABusyNodeHoldsLaterAddressesBack(t *testing.T) {
	p := &Port{cfg: Config{DialTimeout: time.Hour}}
	accepted, done := make(chan struct{}), make(chan struct{})
	p.awaitAttempt(accepted, done) // silence does not
	close(accepted)
	time.AfterFunc(2*connectStagger, func() { close(done) })
	p.awaitAttempt(accepted, done)
	select {
	case <-done:
	default:
		t.Error("the next address is tried during the handshake")
	}
}

func TestADialPassesManyStaleAddresses(t *testing.T) {
	w := newTestCluster(t)
	a, b, other := w.add("n1", stack.RoleManager), w.add("n2", stack.RoleWorker), w.add("n3", stack.RoleWorker)
	c, err := a.dialAny(t.Context(), "n2", ProtoHTTP, []string{refusingAddr(t), other.Addr().String(), a.Addr().String(), b.Addr().String()})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if c.RemoteAddr().(*net.TCPAddr).Port != b.Addr().(*net.TCPAddr).Port {
		t.Errorf("connected to %s", c.RemoteAddr())
	}
}
