package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"time"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/dispatch"
	"github.com/dhow-project/dhow/stack"
)

// The API and the rest of the daemon call these methods on any node. Whatever needs
// the replicated state goes through Manager.

// Self is the ID of this node.
func (n *Node) Self() string { return n.current().node }

// MemberOf returns the IDs of the cluster and of this node, or nothing on a solo machine.
func (n *Node) MemberOf() (clusterID, nodeID string) {
	if m := n.current().record(); m != nil {
		return m.Cluster, m.Node
	}
	return "", ""
}

// Local returns this node's own view of its membership.
func (n *Node) Local() cluster.LocalStatus {
	ms := n.current()
	st := cluster.LocalStatus{Node: ms.node, State: cluster.Alone, Manager: ms.currentManager() != nil}
	m := ms.record()
	if m == nil {
		return st
	}
	st.State, st.Advertise, st.Listen, st.Error = cluster.Joined, ms.advertised(m), m.Listen, ms.problem()
	st.Names = map[string]string{ms.node: m.Name}
	maps.Copy(st.Names, m.Names)
	if st.Error != "" {
		st.State = cluster.Broken
	}
	for _, p := range ms.observedPeers() {
		if p.IsManager() {
			st.Managers = append(st.Managers, p)
		}
	}
	return st
}

// Leader returns the ID of the leader, if it is known.
func (n *Node) Leader() (string, bool) {
	l := n.current().leader()
	return l, l != ""
}

// LeaderChanged returns a channel that is closed when the leader may have changed.
func (n *Node) LeaderChanged() <-chan struct{} {
	ms := n.current()
	if m := ms.currentManager(); m != nil {
		return m.LeaderChanged()
	}
	return ms.client.Changed()
}

// Peers returns all other nodes, sorted by ID. A peer is Down if the cluster says so
// or, while no leader is known, if gossip does.
func (n *Node) Peers() []stack.Peer { return n.current().observedPeers() }

// Transport carries requests to a node's port, below /forward.
func (n *Node) Transport(node string) http.RoundTripper {
	ms := n.current()
	return forward{ms.port.HTTPClient(node).Transport, node}
}

// forward puts a request below /forward of a node.
type forward struct {
	next http.RoundTripper
	node string
}

func (f forward) RoundTrip(r *http.Request) (*http.Response, error) {
	c := r.Clone(r.Context())
	c.URL.Scheme, c.URL.Host, c.URL.Path = "http", f.node, "/forward"+r.URL.Path
	if r.URL.RawPath != "" {
		c.URL.RawPath = "/forward" + r.URL.RawPath
	}
	res, err := f.next.RoundTrip(c)
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "dial" {
		err = fmt.Errorf("%w: %w", cluster.ErrUnreachable, err)
	}
	return res, err
}

// dialTimeout bounds connecting to another node.
const dialTimeout = 2 * time.Second

// Dial connects to a node's port for one request.
func (n *Node) Dial(ctx context.Context, node string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	c, err := n.current().port.Dial(ctx, node, "http/1.1")
	if err != nil {
		return nil, fmt.Errorf("%w: %w", cluster.ErrUnreachable, err)
	}
	return c, nil
}

// ErrWorker is the error for a request that needs a manager on a node that runs none.
var ErrWorker = fmt.Errorf("this node is a worker: %w", cluster.ErrNotLeader)

// MayAsk reports whether node may forward API requests to this one.
func (n *Node) MayAsk(node string) bool {
	ms := n.current()
	if m := ms.upToDateManager(); m != nil {
		return m.MayAsk(node)
	}
	v := ms.client.View()
	other, ok := v.Node(node)
	return ok && (other.Role == stack.RoleManager || v.Workers != "none")
}

// Network finds a network on any node.
func (n *Node) Network(ref string) (stack.Network, bool) {
	m, v := n.current().networks()
	if m != nil {
		return m.Network(ref)
	}
	return find(v, ref)
}

// Networks returns all networks, on any node.
func (n *Node) Networks() []stack.Network {
	m, v := n.current().networks()
	if m != nil {
		return m.Networks()
	}
	return v.Networks
}

// networks returns the source for network lookups: the manager on the leader, the
// view elsewhere. A follower's state may lag behind the view that came with its
// tasks, so after a restart it could attach a task to an outdated network.
func (ms *membership) networks() (*cluster.Manager, dispatch.View) {
	v := ms.client.View()
	if m := ms.currentManager(); m != nil && (m.Leading() || v.Cluster == "") {
		return m, v
	}
	return nil, v
}

// find looks up a network in the view by name, ID or unique ID prefix.
func find(v dispatch.View, ref string) (stack.Network, bool) {
	var found []stack.Network
	for _, nw := range v.Networks {
		if nw.Name == ref || nw.ID == ref {
			return nw, true
		}
		if ref != "" && len(nw.ID) > len(ref) && nw.ID[:len(ref)] == ref {
			found = append(found, nw)
		}
	}
	if len(found) != 1 {
		return stack.Network{}, false
	}
	return found[0], true
}
