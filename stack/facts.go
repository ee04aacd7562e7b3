package stack

import (
	"fmt"
	"net/netip"
	"unicode"
	"unicode/utf8"
)

// Bounds of the lists in a node's facts. A node truncates its lists to them and
// CheckFacts refuses more, so raising one needs all managers upgraded first.
const (
	MaxNodeRanges      = 512
	MaxNodeAddrs       = 64
	MaxNodeProblems    = 32
	MaxNodeProblemSize = 1000 // bytes
)

// Bounds of the other facts, far above what real machines have.
const (
	maxMTU              = 1 << 20
	maxHostname         = 253 // bytes, as everywhere
	maxWord             = 128 // bytes of a version, a kind of resource, an architecture
	maxEngineLabels     = 128
	maxEngineLabelKey   = 256     // bytes
	maxEngineLabelValue = 1 << 10 // bytes
	maxKinds            = 64
	maxNanoCPUs         = 1 << 16 * 1_000_000_000
	maxAmount           = 1 << 56 // bytes of memory, units of a generic resource
	maxFormat           = 1 << 20
)

// CheckFacts validates the fields that a node reports about itself. They are
// stored on every manager, sent to every node and printed on terminals, so they
// must be small and printable. Addresses may be empty: a standalone node has none.
func (n *Node) CheckFacts() error {
	for _, w := range []struct{ what, value string }{
		{"version", n.Version}, {"operating system", n.OS}, {"architecture", n.Architecture}, {"issuer", n.Issuer}, {"key", n.Key}, {"machine ID", n.Machine.ID},
	} {
		if !printable(w.value, maxWord, false) {
			return fmt.Errorf("%s %.40q", w.what, w.value)
		}
	}
	switch {
	case !printable(n.Hostname, maxHostname, false):
		return fmt.Errorf("host name %.40q", n.Hostname)
	case !validAddrPort(n.Addr):
		return fmt.Errorf("address %.60q: want an IP address and a port", n.Addr)
	case !validAddrPort(n.Gossip):
		return fmt.Errorf("address of the gossip %.60q: want an IP address and a port", n.Gossip)
	case n.NanoCPUs < 0 || n.NanoCPUs > maxNanoCPUs:
		return fmt.Errorf("%d billionths of a CPU", n.NanoCPUs)
	case n.Format < 0 || n.Format > maxFormat:
		return fmt.Errorf("format %d of the state", n.Format)
	case n.Memory < 0 || n.Memory > maxAmount:
		return fmt.Errorf("%d bytes of memory", n.Memory)
	}
	if err := n.checkLinks(); err != nil {
		return err
	}
	return n.checkTables()
}

// checkTables validates labels and generic resources.
func (n *Node) checkTables() error {
	if len(n.EngineLabels) > maxEngineLabels || len(n.Generic) > maxKinds {
		return fmt.Errorf("%d engine labels and %d kinds of generic resources, at most %d and %d", len(n.EngineLabels), len(n.Generic), maxEngineLabels, maxKinds)
	}
	for k, v := range n.EngineLabels {
		if k == "" || !printable(k, maxEngineLabelKey, false) || !printable(v, maxEngineLabelValue, true) {
			return fmt.Errorf("engine label %.40q", k)
		}
	}
	for k, v := range n.Generic {
		if k == "" || !printable(k, maxWord, false) || v < 0 || v > maxAmount {
			return fmt.Errorf("generic resource %.40q: %d", k, v)
		}
	}
	return nil
}

// printable reports whether s can be stored, compared and shown on a terminal as it is.
func printable(s string, limit int, spaces bool) bool {
	if len(s) > limit || !utf8.ValidString(s) {
		return false
	}
	for _, r := range s {
		if !unicode.IsPrint(r) || !spaces && unicode.IsSpace(r) || r == utf8.RuneError {
			return false
		}
	}
	return true
}

func validAddrPort(s string) bool {
	if s == "" {
		return true
	}
	a, err := netip.ParseAddrPort(s)
	return err == nil && a.Port() != 0 && len(s) <= maxWord && !a.Addr().IsMulticast()
}

// checkLinks validates the facts about the data path.
func (n *Node) checkLinks() error {
	if n.DataAddr != "" {
		if a, err := netip.ParseAddr(n.DataAddr); err != nil || a.Zone() != "" || a.IsUnspecified() || a.IsMulticast() {
			return fmt.Errorf("address for containers' traffic %.60q: want an IP address", n.DataAddr)
		}
	}
	if n.MTU < 0 || n.MTU > maxMTU {
		return fmt.Errorf("an MTU of %d", n.MTU)
	}
	if len(n.Ranges) > MaxNodeRanges || len(n.Problems) > MaxNodeProblems {
		return fmt.Errorf("%d ranges of addresses and %d problems, at most %d and %d", len(n.Ranges), len(n.Problems), MaxNodeRanges, MaxNodeProblems)
	}
	if len(n.Addrs) > MaxNodeAddrs {
		return fmt.Errorf("%d addresses, at most %d", len(n.Addrs), MaxNodeAddrs)
	}
	for _, s := range n.Addrs {
		if a, err := netip.ParseAddr(s); err != nil || a.Zone() != "" || a.IsUnspecified() || a.IsMulticast() || a.IsLoopback() {
			return fmt.Errorf("address %.60q of the node: want an IP address", s)
		}
	}
	for _, r := range n.Ranges {
		if _, err := netip.ParsePrefix(r); err != nil {
			return fmt.Errorf("range %.60q: want a CIDR", r)
		}
	}
	for _, p := range n.Problems {
		if !printable(p, MaxNodeProblemSize, true) {
			return fmt.Errorf("problem %.40q", p)
		}
	}
	return nil
}
