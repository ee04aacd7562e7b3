package address

import (
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"slices"

	"github.com/dhow-project/dhow/overlaynet/ipam"
	"github.com/dhow-project/dhow/stack"
)

// ErrExhausted is wrapped by every error that means "no address left".
var ErrExhausted = ipam.ErrExhausted

// networkPools holds the two address pools of one network.
type networkPools struct {
	network   stack.Network
	err       error                 // set if the subnets are invalid; every allocation then fails
	hosts     *ipam.Network         // for tasks and containers
	virtual   *ipam.Network         // for services
	reserved  map[netip.Addr]string // the service that each static address is reserved for
	exhausted [4]error              // cached errors by pool and family, until an address is freed
}

// poolKind selects one of a network's pools.
type poolKind int

const (
	hostPool poolKind = iota
	virtualPool
)

func newNetworkPools(n stack.Network) *networkPools {
	np := &networkPools{network: n, reserved: map[netip.Addr]string{}}
	var hostsErr, virtualErr error
	np.hosts, hostsErr = ipam.NewNetwork(n.Name, n.Subnets)
	ranges := make([]stack.Subnet, len(n.Virtual))
	for i, v := range n.Virtual {
		ranges[i].CIDR = v
	}
	np.virtual, virtualErr = ipam.NewNetwork(n.Name, ranges)
	np.err = errors.Join(hostsErr, virtualErr)
	return np
}

// same reports whether n still has the ID and ranges that the pools were built from.
func (np *networkPools) same(n stack.Network) bool {
	return n.ID == np.network.ID && slices.Equal(n.Virtual, np.network.Virtual) && reflect.DeepEqual(n.Subnets, np.network.Subnets)
}

func (np *networkPools) pool(kind poolKind) *ipam.Network {
	if kind == virtualPool {
		return np.virtual
	}
	return np.hosts
}

// allocate gives owner one address of each family: the one in want, or else a free one.
func (np *networkPools) allocate(kind poolKind, owner, service string, want stack.TaskAddress) (stack.TaskAddress, error) {
	got := stack.TaskAddress{Network: np.network.Name}
	if np.err != nil {
		return got, np.err
	}
	for _, f := range []struct {
		v6   bool
		want string
		to   *string
	}{{false, want.IPv4, &got.IPv4}, {true, want.IPv6, &got.IPv6}} {
		if f.want == "" && !np.pool(kind).Has(f.v6) {
			continue
		}
		a, err := np.allocateOne(kind, owner, service, f.v6, f.want)
		if err != nil {
			np.free(kind, owner, got)
			if kind == hostPool {
				np.holdReserved(want)
			}
			return stack.TaskAddress{}, err
		}
		*f.to = a.String()
	}
	return got, nil
}

func (np *networkPools) allocateOne(kind poolKind, owner, service string, v6 bool, want string) (netip.Addr, error) {
	if want != "" {
		return np.allocateStatic(kind, owner, service, want)
	}
	slot := &np.exhausted[int(kind)*2+bit(v6)]
	if *slot != nil {
		return netip.Addr{}, *slot
	}
	p, err := np.pool(kind).Take(v6, owner)
	if err == nil {
		return p.Addr(), nil
	}
	if kind == virtualPool {
		err = fmt.Errorf("network %s: virtual addresses %w: all of %s are taken by services: let some have `endpoint_mode: dnsrr`, put them into several networks, or make the network anew with larger pools (dhow daemon --address-pool BASE,SIZE)",
			np.network.Name, ipam.ErrExhausted, np.virtualRange(v6))
	}
	*slot = err
	return netip.Addr{}, err
}

func (np *networkPools) allocateStatic(kind poolKind, owner, service, want string) (netip.Addr, error) {
	a, err := netip.ParseAddr(want)
	if err != nil {
		return a, fmt.Errorf("network %s: address %q: %w", np.network.Name, want, err)
	}
	a = a.Unmap()
	holder, taken := np.pool(kind).Holder(a)
	if taken && service != "" && holder == reservationOwner(service) {
		np.pool(kind).Free(a, holder)
		taken = false
	}
	if taken && holder != owner {
		return a, &InUseError{Network: np.network.Name, Addr: a, Holder: holder}
	} else if taken {
		return a, nil
	}
	p, err := np.pool(kind).TakeStatic(a, owner)
	return p.Addr(), err
}

func (np *networkPools) virtualRange(v6 bool) string {
	for _, r := range np.network.Virtual {
		if p, err := netip.ParsePrefix(r); err == nil && p.Addr().Is6() == v6 {
			return r
		}
	}
	return "none"
}

// restore marks stored addresses as allocated. It skips those outside the network.
func (np *networkPools) restore(kind poolKind, owner string, has stack.TaskAddress) {
	for _, a := range parsed(has) {
		if np.err != nil {
			return
		}
		holder, taken := np.pool(kind).Holder(a)
		if taken && np.reserved[a] != "" && holder == reservationOwner(np.reserved[a]) { // a stored address overrides any service's reservation
			np.pool(kind).Free(a, holder)
		}
		if !taken || holder != owner {
			_ = np.pool(kind).Restore(a, owner) // an address that is in use or out of range is skipped
		}
	}
}

func (np *networkPools) restoreAll(kind poolKind, owner string, has []stack.TaskAddress) {
	for _, a := range has {
		if a.Network == np.network.Name {
			np.restore(kind, owner, a)
		}
	}
}

func (np *networkPools) free(kind poolKind, owner string, has stack.TaskAddress) {
	for _, a := range parsed(has) {
		if np.err == nil {
			np.pool(kind).Free(a, owner)
			np.exhausted = [4]error{}
		}
	}
	if kind == hostPool {
		np.holdReserved(has)
	}
}

// inVirtualRanges reports whether a service's addresses match the network's current ranges.
func (np *networkPools) inVirtualRanges(a stack.TaskAddress) bool {
	for _, f := range []struct {
		v6   bool
		text string
	}{{false, a.IPv4}, {true, a.IPv6}} {
		ip, err := netip.ParseAddr(f.text)
		if has := np.err == nil && np.virtual.Has(f.v6); has != (err == nil) || has && !np.virtual.Contains(ip) {
			return false
		}
	}
	return true
}

func bit(b bool) int {
	if b {
		return 1
	}
	return 0
}

// InUseError reports that a requested address has another owner.
type InUseError struct {
	Network string
	Addr    netip.Addr
	Holder  string // ID of a task or container, or what the address is reserved for
}

func (e *InUseError) Error() string {
	return fmt.Sprintf("network %s: address %s: it is taken by %s", e.Network, e.Addr, e.Holder)
}

// Is makes the error match ipam.ErrTaken.
func (e *InUseError) Is(target error) bool { return target == ipam.ErrTaken }
