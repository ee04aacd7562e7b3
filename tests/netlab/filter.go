package netlab

import "fmt"

// Filter adds nftables rules to a hook of the machine, "input" or "output".
func (h *Host) Filter(hook, rules string) (remove func()) {
	h.t.Helper()
	return h.lab.filter(h.NetNS, "inet filter_"+hook, hook, rules)
}

// NoOffload makes the machine's new TCP connections send packets of their real size.
// Segmentation offload would carry larger ones through the switch.
func (h *Host) NoOffload() { h.IP("link", "set", "eth0", "gso_max_segs", "1") }

// Narrow makes the switch silently drop the machine's IP packets above mtu bytes, in both
// directions. All machines need NoOffload.
func (h *Host) Narrow(mtu int) (widen func()) {
	h.t.Helper()
	rules := fmt.Sprintf("iifname %[1]q meta length > %[2]d drop\noifname %[1]q meta length > %[2]d drop", h.port, mtu)
	return h.lab.filter(h.lab.bridge, "bridge narrow_"+h.port, "forward", rules)
}

func (l *Lab) filter(netns, table, hook, rules string) (remove func()) {
	l.t.Helper()
	nft := func(script string) { l.pipe(script, "nsenter", "--net=/run/netns/"+netns, "nft", "-f", "-") }
	nft(fmt.Sprintf("table %s {\nchain rules {\ntype filter hook %s priority 0;\n%s\n}\n}\n", table, hook, rules))
	return func() { nft("delete table " + table + "\n") }
}
