package cluster

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/dhow-project/dhow/cluster/dispatch"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/view"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// Core returns the manager as the dispatcher needs it.
func (m *Manager) Core() dispatch.Core { return core{m} }

// core implements dispatch.Core.
type core struct{ m *Manager }

func (c core) Changed() <-chan struct{}                   { return c.m.Changed() }
func (c core) Index() uint64                              { return c.m.Index() }
func (c core) Assignments(node string) []stack.Assignment { return c.m.Assignments(node) }
func (c core) Verify(ctx context.Context) error           { return c.m.Verify(ctx) }

func (c core) Replaced(node string, m stack.Machine) bool { return c.m.Replaced(node, m) }

func (c core) Topics(node string) []string { return view.Topics(c.m.store.Snapshot(), node) }

func (c core) Directory(topic string, keys []string) *stack.Directory {
	return view.Directory(c.m.store.Snapshot(), topic, keys)
}

func (c core) Hello(ctx context.Context, node string, d dispatch.Description) error {
	d.Node.ID = node
	err := c.m.Hello(ctx, d.Node)
	if errors.Is(err, runtime.ErrInvalid) {
		return fmt.Errorf("%w: %w", dispatch.ErrRefused, err)
	}
	return err
}

// Report ignores the tasks of other nodes, because a node may report only its own.
func (c core) Report(ctx context.Context, node string, reports []stack.TaskReport) error {
	snap := c.m.store.Snapshot()
	own := make([]stack.TaskReport, 0, len(reports))
	for _, r := range reports {
		if t := snap.Task(r.Task); t != nil && t.Node == node {
			own = append(own, r)
		}
	}
	return c.m.Report(ctx, own)
}

func (c core) View() dispatch.View {
	snap := c.m.store.Snapshot()
	v := dispatch.View{Cluster: snap.Cluster().ID, Networks: c.m.Networks()}
	if ca := snap.Cluster().CA; ca != nil {
		v.Roots = RootsDigest(ca.Roots)
	}
	v.Workers = snap.Cluster().Settings.Labels[WorkerRequests]
	keys, err := c.m.GossipKeys()
	if err != nil {
		c.m.log.Error("keys of the gossip", "error", err)
	}
	v.Keys = keys
	v.Port = snap.Cluster().Settings.DataPathPort
	v.Restored = restored(snap)
	for _, n := range snap.Nodes() {
		v.Nodes = append(v.Nodes, dispatch.Node{
			ID: n.ID, Hostname: n.Hostname, Addr: n.Addr, Gossip: n.Gossip, Role: n.Role, Down: n.Down, Key: n.Key,
			DataAddr: n.DataAddr, Number: n.Number, MTU: n.MTU, Addrs: n.Addrs,
		})
	}
	return v
}

// WorkerRequests is the cluster's label that says what workers may ask of other
// nodes: "none" keeps commands for the cluster to the sockets of managers.
const WorkerRequests = "dhow.worker-requests"

// MayAsk reports whether a node may forward requests.
func (m *Manager) MayAsk(node string) bool {
	snap := m.store.Snapshot()
	n, c := snap.Node(node), snap.Cluster()
	return n != nil && c != nil && (n.Role == stack.RoleManager || c.Settings.Labels[WorkerRequests] != "none")
}

// RootsDigest identifies a bundle of root certificates.
func RootsDigest(roots []byte) string {
	sum := sha256.Sum256(roots)
	return hex.EncodeToString(sum[:])
}

// Touched maps the changes after an index to the records they affect. A stack,
// service, network, secret or config concerns the nodes that run its tasks.
func (c core) Touched(since uint64) dispatch.Touched {
	list, now, ok := c.m.store.Since(since)
	if !ok {
		return dispatch.Touched{Index: now, All: true, View: true}
	}
	out := dispatch.Touched{Index: now, Nodes: map[string][]string{}}
	stacks := map[string]bool{}
	snap := c.m.store.Snapshot()
	for _, t := range list {
		switch t.Table {
		case state.TableVolume:
			out.Nodes[t.Node] = nil // assignments carry the volume's ID
			if v := snap.Volume(t.Key); v == nil || wasRestored(v) {
				out.View = true
			}
		case state.TableVolumeCopy:
			v := snap.Volume(state.CopiedVolume(t.Key))
			out.View = out.View || v != nil && len(v.Superseded) > 0
		case state.TableTask:
			if ids, seen := out.Nodes[t.Node]; t.Node != "" && (!seen || ids != nil) {
				out.Nodes[t.Node] = append(ids, t.Key)
			}
		case state.TableEndpoint: // its node may need other directories now
			if _, seen := out.Nodes[t.Node]; !seen {
				out.Nodes[t.Node] = []string{}
			}
		case state.TableNode:
			out.View = true
		case state.TableCluster: // opening the cluster gives its only node the topic of published ports
			out.View, out.Nodes[c.m.NodeID()] = true, nil
		case state.TableNetwork:
			out.View = true
			stacks[t.Stack] = true
		case state.TableSecret, state.TableConfig, state.TableStack, state.TableService:
			stacks[t.Stack] = true
		}
	}
	out.Topics = view.ChangedKeys(snap, list)
	delete(stacks, "") // objects outside any stack
	for name := range stacks {
		for _, t := range snap.Tasks(name) {
			if t.Node != "" {
				out.Nodes[t.Node] = nil
			}
		}
	}
	return out
}

// Verify returns when everything that was acknowledged before the call can be read here.
func (m *Manager) Verify(ctx context.Context) error { return leadership(m.raft.Verify(ctx)) }
