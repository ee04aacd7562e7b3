package address

import (
	"net/netip"
	"slices"

	"github.com/dhow-project/dhow/stack"
)

// A service's static addresses are reserved for its tasks, so a container that starts
// earlier cannot get one of them dynamically.

// reservationOwner returns the placeholder that owns a reserved address while no task does.
func reservationOwner(service string) string { return "service " + service }

// reserve replaces a service's reservations with want.
func (al *Allocator) reserve(service string, want []stack.TaskAddress) {
	had := al.static[service]
	if slices.Equal(had, want) {
		return
	}
	delete(al.static, service)
	for _, a := range had {
		if n := al.networks[a.Network]; n != nil {
			n.unreserve(service, a)
		}
	}
	if len(want) == 0 {
		return
	}
	al.static[service] = want
	for _, a := range want {
		if n := al.networks[a.Network]; n != nil {
			n.reserve(service, a)
		}
	}
}

func (np *networkPools) reserve(service string, a stack.TaskAddress) {
	for _, ip := range parsed(a) {
		if np.reserved[ip] == "" {
			np.reserved[ip] = service
		}
	}
	np.holdReserved(a)
}

func (np *networkPools) unreserve(service string, a stack.TaskAddress) {
	for _, ip := range parsed(a) {
		if np.reserved[ip] == service {
			delete(np.reserved, ip)
			if np.err == nil {
				np.hosts.Free(ip, reservationOwner(service))
				np.exhausted = [4]error{}
			}
		}
	}
}

// holdReserved allocates the free, reserved addresses in a to their placeholder owners.
func (np *networkPools) holdReserved(a stack.TaskAddress) {
	if len(np.reserved) == 0 || np.err != nil {
		return
	}
	for _, ip := range parsed(a) {
		if service := np.reserved[ip]; service != "" {
			if _, taken := np.hosts.Holder(ip); !taken {
				_, _ = np.hosts.TakeStatic(ip, reservationOwner(service)) // if it is outside the subnets, the task gets that error
			}
		}
	}
}

func parsed(a stack.TaskAddress) (out []netip.Addr) {
	for _, text := range []string{a.IPv4, a.IPv6} {
		if ip, err := netip.ParseAddr(text); err == nil {
			out = append(out, ip.Unmap())
		}
	}
	return out
}

// staticAddresses returns the addresses that a spec requests, with full network names.
func (al *Allocator) staticAddresses(stackName string, spec *stack.Service) (out []stack.TaskAddress) {
	static := func(a stack.Attachment) bool { return a.IPv4 != "" || a.IPv6 != "" }
	if !spec.Container.OwnNetworks() || !slices.ContainsFunc(spec.Container.Networks, static) {
		return nil
	}
	for i, name := range al.snap.Attached(stackName, spec) {
		if a := spec.Container.Networks[i]; static(a) {
			out = append(out, stack.TaskAddress{Network: name, IPv4: a.IPv4, IPv6: a.IPv6})
		}
	}
	return out
}
