package node

import (
	"errors"
	"net/http"
	"testing"
	"time"

	"github.com/dhow-project/dhow/cluster/identity"
	"github.com/dhow-project/dhow/cluster/port"
	"github.com/dhow-project/dhow/overlaynet/nettest"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

func TestAnExpiredCertificateCannotClaimANode(t *testing.T) {
	ca, err := identity.NewCA("c1", time.Now())
	nettest.Must(t, err)
	certified := func(node string, age time.Duration) *identity.Store {
		s, err := identity.OpenStore(t.TempDir())
		nettest.Must(t, err)
		csr, err := s.NewCSR()
		nettest.Must(t, err)
		cert, err := ca.Sign(csr, identity.Peer{Node: node, Cluster: "c1", Role: stack.RoleManager}, time.Hour, time.Now().Add(-age))
		nettest.Must(t, err)
		nettest.Must(t, s.Install(cert, ca.Roots))
		return s
	}
	server := port.New(port.Config{Node: "n1", Identity: certified("n1", 0)})
	defer server.Close()
	server.HandleHTTP(http.HandlerFunc(new(membership).handleStanding))
	nettest.Must(t, server.Listen("127.0.0.1:0"))

	old := &Node{id: certified("n2", 24*time.Hour)}
	err = old.postDirect(t.Context(), contact{"n1", server.Addr().String()}, port.MembershipPath, standingRequest{Standing: unconfirmed}, new(standingResponse))
	if !errors.Is(err, runtime.ErrForbidden) {
		t.Errorf("the claim: %v", err)
	}
}
