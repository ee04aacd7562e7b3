package desired_test

import (
	"fmt"
	"net/netip"
	"testing"

	"pgregory.net/rapid"

	"github.com/dhow-project/dhow/overlaynet/desired"
	"github.com/dhow-project/dhow/stack"
)

// drawDirectory returns a few records in any order.
func drawDirectory(t *rapid.T) *stack.Directory {
	d := &stack.Directory{Services: []stack.ServiceAddress{{Service: "shop/web", IPv4: "10.1.0.1"}, {Service: "shop/db", IPv4: "10.1.0.2"}}}
	for _, i := range rapid.SliceOfDistinct(rapid.IntRange(2, 6), rapid.ID).Draw(t, "tasks") {
		d.Endpoints = append(d.Endpoints, stack.Endpoint{
			ID: fmt.Sprint("t", i), IPv4: fmt.Sprint("10.0.0.", i), Up: true, Ready: rapid.Bool().Draw(t, "ready"),
			Node:    rapid.SampledFrom([]string{"n2", "n1"}).Draw(t, "node"),
			Service: rapid.SampledFrom([]string{"shop/web", "shop/db"}).Draw(t, "service"),
		})
	}
	return d
}

// Sharing memory with an earlier view changes neither the new view nor the earlier one.
func TestResolveDoesNotDependOnPrev(t *testing.T) {
	node := desired.NewNode("dh", threeNodes())
	c := goldenCase{
		Network: &stack.Network{Name: "shop", VNI: 1, Subnets: []stack.Subnet{{CIDR: "10.0.0.0/24"}}},
		Local:   []*desired.Local{{Host: desired.Host{Sandbox: "c", Service: "shop/web", Addrs: []netip.Addr{netip.MustParseAddr("10.0.0.9")}}}},
	}
	rapid.Check(t, func(t *rapid.T) {
		prev := desired.Resolve(node, nil, nil)
		for range 5 {
			before, dir := c.state(prev), drawDirectory(t)
			view, fresh := desired.Resolve(node, dir, prev), desired.Resolve(node, dir, nil)
			if got, want := c.state(view), c.state(fresh); got != want {
				t.Fatalf("got\n%s\nwant\n%s", got, want)
			}
			for old, now := range desired.Diff(view.Services, fresh.Services) {
				t.Fatalf("equal views differ in %v and %v", old, now)
			}
			if after := c.state(prev); after != before {
				t.Fatalf("the earlier view changed from\n%s\nto\n%s", before, after)
			}
			prev = view
		}
	})
}
