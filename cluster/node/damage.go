package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"github.com/dhow-project/dhow/stack"
)

var errDamagedRecord = errors.New("is damaged")

// withRepair adds a replacement to the error about a damaged member.json. The daemon
// does not write it, because it would have to guess which addresses it may listen on.
func (n *Node) withRepair(err error) error {
	self, certified := n.id.Self()
	if !errors.Is(err, errDamagedRecord) || !certified {
		return err
	}
	m := memberRecord{
		Cluster: self.Cluster, Node: self.Node, Role: stack.RoleWorker,
		Listen: fmt.Sprint("0.0.0.0:", DefaultPort), Gossip: fmt.Sprint("0.0.0.0:", n.cfg.GossipPort),
	}
	if _, err := os.Stat(n.stateDir()); err == nil || self.Role == stack.RoleManager {
		m.Role = stack.RoleManager // a worker would delete the state
	}
	data, _ := json.Marshal(m) // plain fields cannot fail
	return fmt.Errorf("%w, or write this into it, with your own addresses if you chose any: %s", err, data)
}
