package view

import (
	"maps"
	"slices"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

// Topics returns the sorted names of the directories that a node needs: one for
// each network of its tasks and standalone containers and, after `swarm init`,
// the directory of published ports, whose name is "".
func Topics(snap *state.Snapshot, node string) []string {
	topics := map[string]bool{}
	if c := snap.Cluster(); c != nil && c.Open && snap.Node(node) != nil {
		topics[""] = true
	}
	for _, t := range snap.NodeTasks(node) {
		for _, a := range t.Addresses {
			topics[a.Network] = true
		}
	}
	for _, e := range snap.NodeEndpoints(node) {
		topics[e.Network] = true
	}
	return slices.Sorted(maps.Keys(topics))
}

// ChangedKeys returns, by topic, the keys of the directory records that the
// listed changes may affect. A nil list of keys stands for the whole topic.
func ChangedKeys(snap *state.Snapshot, list []state.Touched) map[string][]string {
	out := topicKeys{}
	cl := snap.Cluster()
	open := cl != nil && cl.Open
	for i := range list {
		t := &list[i]
		switch t.Table {
		case state.TableTask:
			out.task(t.Key, t.Networks, open)
		case state.TableEndpoint:
			out.add(t.Networks, stack.EndpointKey(state.ContainerOf(t.Key)))
		case state.TableService:
			out.add(t.Networks, stack.ServiceKey(t.Key))
			if open {
				out.add([]string{""}, stack.PublishedKey(t.Key))
				if t.Outward {
					for _, task := range snap.ServiceTasks(t.Stack, t.Key[len(t.Stack)+1:]) {
						out.add([]string{""}, stack.EndpointKey(task.ID))
					}
				}
			}
		case state.TableNetwork:
			out[t.Key] = nil
		case state.TableCluster:
			out[""] = nil
		case state.TableNode:
			if t.Life {
				out.node(snap, t.Key, open)
			}
		}
	}
	return out
}

// topicKeys collects the result of ChangedKeys.
type topicKeys map[string][]string

func (k topicKeys) add(topics []string, key string) {
	for _, topic := range topics {
		if keys, ok := k[topic]; (!ok || keys != nil) && (len(keys) == 0 || keys[len(keys)-1] != key) {
			k[topic] = append(keys, key)
		}
	}
}

func (k topicKeys) task(id string, networks []string, open bool) {
	if len(networks) == 0 {
		return
	}
	k.add(networks, stack.EndpointKey(id))
	if open {
		k.add([]string{""}, stack.EndpointKey(id))
	}
}

// node adds the endpoints of a node that went down or came back.
func (k topicKeys) node(snap *state.Snapshot, node string, open bool) {
	for _, t := range snap.NodeTasks(node) {
		networks := make([]string, len(t.Addresses))
		for i, a := range t.Addresses {
			networks[i] = a.Network
		}
		k.task(t.ID, networks, open)
	}
	for _, e := range snap.NodeEndpoints(node) {
		k.add([]string{e.Network}, stack.EndpointKey(e.ID))
	}
}
