package hostport_test

import (
	"log/slog"
	"net/netip"
	"testing"

	"pgregory.net/rapid"

	"github.com/dhow-project/dhow/overlaynet/desired"
	"github.com/dhow-project/dhow/overlaynet/hostport"
	"github.com/dhow-project/dhow/stack"
)

// sockets is a Reserver that knows which ports are bound.
type sockets map[desired.Frontend]bool

type socket struct {
	all sockets
	at  desired.Frontend
}

func (s sockets) Reserve(f desired.Frontend) (hostport.Reservation, error) {
	if s[f] {
		return nil, &hostport.TakenError{Frontend: f}
	}
	s[f] = true
	return socket{s, f}, nil
}

func (sockets) Ephemeral() (first, last uint16) { return 8001, 8005 }

func (socket) Forward([]desired.Backend) {}

func (s socket) Close() error {
	delete(s.all, s.at)
	return nil
}

var somePorts = rapid.SliceOfN(rapid.Custom(func(t *rapid.T) stack.Port {
	return stack.Port{
		HostIP:        rapid.SampledFrom([]string{"", "127.0.0.1", "::"}).Draw(t, "address"),
		HostPort:      rapid.SampledFrom([]uint16{0, 8001, 8002}).Draw(t, "port"),
		ContainerPort: 80,
	}
}), 0, 3)

// Sandboxes and services compete for a few ports. A claim is granted whole or not
// at all, and no socket stays open when all of them have gone.
func TestNoReservationOutlivesItsUsers(t *testing.T) {
	services := []string{"web", "db"}
	owners := []hostport.Owner{{ID: "a"}, {ID: "b", Service: "web"}, {ID: "c", Service: "web"}, {ID: "d", Service: "db"}}
	rapid.Check(t, func(t *rapid.T) {
		bound := sockets{}
		table := hostport.NewTable(bound, slog.New(slog.DiscardHandler), func(string) {})
		t.Repeat(map[string]func(*rapid.T){
			"claim": func(t *rapid.T) {
				o := rapid.SampledFrom(owners).Draw(t, "owner")
				table.Release(o.ID)
				requests, err := hostport.Parse(somePorts.Draw(t, "ports"), nil, netip.Addr{})
				if err != nil {
					t.Fatal(err)
				}
				err = table.Claim(o, requests, nil)
				if got := table.Bindings(o.ID); err != nil && len(got) > 0 || err == nil && len(got) < len(requests) {
					t.Fatalf("%d requests gave %v, %v", len(requests), got, err)
				}
			},
			"publish": func(t *rapid.T) {
				table.Publish(rapid.SampledFrom(services).Draw(t, "service"), somePorts.Draw(t, "ports"), netip.Addr{})
			},
		})
		for _, o := range owners {
			table.Release(o.ID)
		}
		for _, s := range services {
			table.Publish(s, nil, netip.Addr{})
		}
		if len(bound) > 0 || !table.Empty() || len(table.Problems()) > 0 {
			t.Fatalf("left: %v, %v", bound, table.Problems())
		}
	})
}
