package node

import (
	"context"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/dhow-project/dhow/cluster/discovery"
	"github.com/dhow-project/dhow/stack"
)

// announcer runs discovery on the link of the advertised address. It sends at most
// one datagram per searchTick, and none while every node has a session.
type announcer struct {
	*locator
	asked atomic.Bool // another node has asked for the managers

	// Only the goroutine of announce uses these.
	beacon  *discovery.Beacon // nil without a usable link
	link    discovery.Link
	addr    string    // advertised
	checked time.Time // when link and addr were read
	pace    discovery.Pace
}

// announce runs discovery until ctx ends.
func (l *locator) announce(ctx context.Context) error {
	a := &announcer{locator: l}
	defer a.closeBeacon()
	a.followLink()
	for sleep(ctx, searchTick) {
		a.tick()
	}
	return ctx.Err()
}

func (a *announcer) tick() {
	lost, asked := a.lost(), a.asked.Swap(false)
	if lost || asked || a.addr != a.ms.reportedAddr() || time.Since(a.checked) > factsPollInterval {
		a.followLink()
	}
	if !lost {
		a.pace.Connected()
	}
	seeking, manager := lost && a.pace.Due(time.Now(), a.seekers()), a.ms.record().Role == stack.RoleManager
	answering := asked && manager
	if a.beacon == nil || !seeking && !answering {
		return
	}
	if err := a.beacon.Announce(discovery.Announcement{Node: a.ms.node, Addr: a.addr, Manager: manager, Seeking: seeking}); err != nil {
		a.ms.log.Debug("announce this node", "error", err)
	}
}

func (a *announcer) heard(msg discovery.Announcement) {
	if msg.Manager {
		a.learn(msg.Node, msg.Addr, discovery.Direct)
	}
	if msg.Seeking && msg.Node != a.ms.node && a.ms.currentManager() != nil {
		a.asked.Store(true)
	}
}

// followLink keeps the beacon on the interface that has the advertised address.
func (a *announcer) followLink() {
	m := a.ms.record()
	if len(m.DiscoveryKey) == 0 {
		return
	}
	a.checked = time.Now()
	if addr := a.ms.advertised(m); addr != a.addr {
		a.addr, a.pace = addr, discovery.Pace{} // a new address is worth a new search
	}
	link, usable := discoveryLink(m.gossipAdvertiseAddr(a.addr))
	if link == a.link && a.beacon != nil {
		return
	}
	a.closeBeacon()
	if !usable {
		return
	}
	beacon, err := discovery.Open(link, m.DiscoveryKey, a.heard)
	if err != nil && link != a.link {
		a.ms.log.Warn("no discovery on the local network", "error", err)
	}
	a.beacon, a.link = beacon, link
}

func (a *announcer) closeBeacon() {
	if a.beacon != nil {
		a.beacon.Close() //nolint:errcheck // a datagram socket has nothing to flush
		a.beacon = nil
	}
}

// discoveryLink returns the link of a gossip address, if it can broadcast.
func discoveryLink(gossipAddr string) (discovery.Link, bool) {
	at, err := netip.ParseAddrPort(gossipAddr)
	if err != nil {
		return discovery.Link{}, false
	}
	i, found := interfaceOf(at.Addr())
	if !found || i.Flags&net.FlagBroadcast == 0 {
		return discovery.Link{}, false
	}
	return discovery.Link{Name: i.Name, Index: i.Index, IPv6: at.Addr().Is6(), Port: int(at.Port())}, true
}

// setDiscoveryKey derives the key of announcements from the gossip keys. It is stored
// because a worker gets those only with a session.
func (m *memberRecord) setDiscoveryKey(gossipKeys [][]byte) {
	if len(gossipKeys) > 0 {
		m.DiscoveryKey = discovery.Key(gossipKeys[0])
	}
}
