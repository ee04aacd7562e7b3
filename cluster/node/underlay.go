package node

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// dataPath validates --data-path-addr, an address or an interface name. It does not
// resolve an interface name, whose address may change.
func dataPath(s string) (string, error) {
	if s == "" {
		return "", nil
	}
	if a, err := netip.ParseAddr(s); err == nil {
		if a.IsUnspecified() || a.IsLoopback() || a.IsMulticast() || a.Zone() != "" || !isLocalAddr(s) {
			return "", fmt.Errorf("--data-path-addr %s: no address of this machine that others can reach: %w", s, runtime.ErrInvalid)
		}
		return a.Unmap().String(), nil
	}
	if _, err := interfaceAddr(s); err != nil {
		return "", fmt.Errorf("--data-path-addr %s: %w", s, err)
	}
	return s, nil
}

// dataAddr returns this node's address for overlay traffic, or "" if it has none now.
func (ms *membership) dataAddr(m *memberRecord) string {
	switch a, err := netip.ParseAddr(m.DataPath); {
	case m.DataPath != "" && err == nil:
		return m.current(a.String())
	case m.DataPath != "":
		at, _ := interfaceAddr(m.DataPath) // "": it has none at the moment
		return at
	}
	a, err := netip.ParseAddr(hostOf(ms.advertised(m)))
	if err != nil {
		return ""
	}
	return a.Unmap().WithZone("").String()
}

// fillUnderlay sets n's data path address and MTU, and the host's ranges and addresses.
func (ms *membership) fillUnderlay(n *stack.Node, m *memberRecord) {
	if m != nil {
		n.DataAddr = ms.dataAddr(m)
	}
	n.MTU = ms.linkMTU(n.DataAddr)
	if ms.n.cfg.Ranges != nil {
		list, err := ms.n.cfg.Ranges()
		if err != nil {
			ms.log.Warn("addresses that this machine uses", "error", err)
		}
		n.Ranges = widestRanges(list)
	}
	n.Addrs = ms.ownAddrs()
}

// linkMTU returns the MTU of the link that has addr, or 0 if it is not known.
func (ms *membership) linkMTU(addr string) int {
	a, err := netip.ParseAddr(addr)
	if err != nil || ms.n.cfg.MTU == nil {
		return 0
	}
	return ms.n.cfg.MTU(a)
}

// ownAddrs returns the host's addresses, sorted. After a read error the list is
// incomplete until the next change.
func (ms *membership) ownAddrs() []string {
	if ms.n.cfg.Addrs == nil {
		return nil
	}
	list, err := ms.n.cfg.Addrs()
	if err != nil {
		ms.log.Warn("addresses of this machine", "error", err)
	}
	slices.SortFunc(list, netip.Addr.Compare)
	list = slices.Compact(list)
	var out []string
	for _, a := range list[:min(len(list), stack.MaxNodeAddrs)] {
		out = append(out, a.String())
	}
	return out
}

// fillFacts sets n's underlay facts and problems.
func (ms *membership) fillFacts(n *stack.Node) {
	ms.fillUnderlay(n, ms.record())
	problems := ms.n.problems.all()
	if ms.n.cfg.Problems != nil {
		problems = append(problems, ms.n.cfg.Problems()...)
	}
	n.Problems = sanitizeProblems(problems)
}

// sanitizeProblems makes each problem one printable line, and sorts and bounds the list.
func sanitizeProblems(list []string) []string {
	var out []string
	for _, s := range list {
		s = strings.Map(func(r rune) rune {
			if r == utf8.RuneError || !unicode.IsPrint(r) {
				return ' '
			}
			return r
		}, s)
		if len(s) > stack.MaxNodeProblemSize {
			s = strings.ToValidUTF8(s[:stack.MaxNodeProblemSize-3], "") + "..."
		}
		out = append(out, s)
	}
	slices.Sort(out)
	out = slices.Compact(out)
	return out[:min(len(out), stack.MaxNodeProblems)]
}

// widestRanges drops ranges that others contain, keeps the widest of the rest up to
// the limit, and sorts them.
func widestRanges(list []netip.Prefix) []string {
	list = slices.Clone(list)
	slices.SortFunc(list, func(a, b netip.Prefix) int {
		if a.Bits() != b.Bits() {
			return a.Bits() - b.Bits()
		}
		return a.Addr().Compare(b.Addr())
	})
	wide := list[:0]
	for _, p := range list {
		if len(wide) < stack.MaxNodeRanges && !slices.ContainsFunc(wide, func(w netip.Prefix) bool { return w.Overlaps(p) }) {
			wide = append(wide, p)
		}
	}
	slices.SortFunc(wide, func(a, b netip.Prefix) int { return a.Addr().Compare(b.Addr()) })
	out := make([]string, len(wide))
	for i, p := range wide {
		out[i] = p.String()
	}
	return out
}

// factsPollInterval is how often the facts are checked without a change notification.
const factsPollInterval = time.Minute

// factsDebounce is the delay between a change notification and the check.
const factsDebounce = 500 * time.Millisecond

// reportFacts updates the leader when the host's links, routes or problems change.
func (ms *membership) reportFacts(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ms.n.linksChanged:
			if !sleep(ctx, factsDebounce) { // changes come in bursts
				return ctx.Err()
			}
		case <-time.After(factsPollInterval):
		}
		now := ms.currentFacts()
		ms.mu.Lock()
		reported := ms.facts
		ms.mu.Unlock()
		if !sameFacts(&reported, &now) {
			ms.client.Refresh()
		}
	}
}

func (ms *membership) currentFacts() (n stack.Node) {
	ms.fillFacts(&n)
	return n
}

func sameFacts(a, b *stack.Node) bool {
	return a.DataAddr == b.DataAddr && a.MTU == b.MTU && slices.Equal(a.Ranges, b.Ranges) && slices.Equal(a.Addrs, b.Addrs) && slices.Equal(a.Problems, b.Problems)
}

// Moved notifies the node that the host's links, addresses, routes or firewall changed.
func (n *Node) Moved() {
	select {
	case n.linksChanged <- struct{}{}:
	default:
	}
}
