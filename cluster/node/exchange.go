package node

import (
	"context"
	"net/http"
	"slices"

	"github.com/dhow-project/dhow/cluster/discovery"
	"github.com/dhow-project/dhow/cluster/port"
)

// addressesPath is where any node trades addresses with any other, also without a leader.
const addressesPath = port.AddressesPath

// addressList is both the request and the response of addressesPath.
type addressList struct {
	Addr     string              `json:"addr"`               // of the sender's cluster port
	Leader   string              `json:"leader,omitempty"`   // ID
	Managers map[string][]string `json:"managers,omitempty"` // addresses by ID
}

// exchange trades address lists with a node.
func (l *locator) exchange(ctx context.Context, node string) error {
	if node == l.ms.node {
		return nil
	}
	if !l.ms.standing().mayConnect() {
		return l.exchangeDirect(ctx, node)
	}
	var theirs addressList
	if err := post(ctx, l.ms.port.HTTPClient(node), "http://"+node+addressesPath, l.list(), &theirs); err != nil {
		return err
	}
	l.merge(node, theirs)
	return nil
}

// exchangeDirect is exchange on an unconfirmed machine, which has to find the managers
// before it can claim its node. It returns the errors of all addresses that failed.
func (l *locator) exchangeDirect(ctx context.Context, node string) error {
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	return inParallel(l.ms.candidates(node), func(addr string) error {
		var theirs addressList
		if err := l.ms.n.postDirect(ctx, contact{node, addr}, addressesPath, l.list(), &theirs); err != nil {
			return err
		}
		l.merge(node, theirs)
		return nil
	})
}

func (l *locator) exchangeAll(ctx context.Context, nodes []string) error {
	return inParallel(nodes, func(node string) error { return l.exchange(ctx, node) })
}

func (l *locator) handleExchange(w http.ResponseWriter, r *http.Request) {
	var theirs addressList
	if !readRequest(w, r, &theirs) {
		return
	}
	peer, _ := port.PeerOf(r)
	if err := l.ms.checkPeer(peer, port.ProtoHTTP); err != nil {
		writeError(w, http.StatusForbidden, errorResponse{Message: err.Error()})
		return
	}
	l.merge(peer.Node, theirs)
	writeResponse(w, l.list())
}

// list returns what this node knows first-hand or from the leader. It leaves out
// relayed addresses, so that stale ones do not circulate.
func (l *locator) list() addressList {
	m := l.ms.record()
	out := addressList{Addr: l.ms.advertised(m), Leader: l.ms.leader(), Managers: map[string][]string{}}
	for _, c := range m.Managers {
		addrs := l.book.Addrs(c.ID, discovery.Direct)
		if !l.lost() {
			addrs = []string{c.Addr}
		}
		out.Managers[c.ID] = addrs
	}
	return out
}

// merge learns the addresses of managers from another node's list. Workers need not
// be found, because they report their address when they open a session.
func (l *locator) merge(sender string, theirs addressList) {
	if slices.Contains(l.managers(), sender) {
		l.learn(sender, theirs.Addr, discovery.Direct)
		l.introduce(theirs.Leader)
	}
	for _, node := range l.managers() {
		for _, addr := range slices.Backward(theirs.Managers[node]) {
			l.learn(node, addr, discovery.Relayed)
		}
	}
}
