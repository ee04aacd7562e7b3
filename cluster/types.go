package cluster

import (
	"log/slog"
	"time"

	"github.com/dhow-project/dhow/cluster/allocate"
	"github.com/dhow-project/dhow/cluster/consensus"
	"github.com/dhow-project/dhow/cluster/deploy"
	"github.com/dhow-project/dhow/cluster/loop"
	"github.com/dhow-project/dhow/cluster/vault"
	"github.com/dhow-project/dhow/stack"
)

// Config of a Manager. Only DataDir is required.
type Config struct {
	DataDir  string     // the manager keeps its state in DataDir/cluster
	NodeID   string     // "": the one of the last start, or a new one
	Node     stack.Node // facts about this machine; ID, Role and Created are filled in
	Log      *slog.Logger
	Subnets  allocate.SubnetPicker // nil: networks must name their subnets
	Images   deploy.Images         // of this node; nil: it has none to pin when a stack is applied
	Resolver deploy.Resolver       // of images that this node does not have; nil: they are not pinned
	Volumes  deploy.VolumeNames    // nil: external volumes are not checked when a stack is applied
	Ports    deploy.NodePorts      // nil: nodes are not asked whether ports are free when a stack is applied
	Host     deploy.HostCheck      // nil: host paths and devices are not checked when a stack is applied

	// Of a manager among several:

	Stream    consensus.Stream       // connections to the others; nil: this machine alone
	Join      bool                   // without a state of its own: wait for the leader to send it
	Seal      vault.Sealer           // nil: with keys of its own beside the state
	SealKeys  func() ([]byte, error) // what lets another manager open what is sealed
	Liveness  Liveness               // nil: no node is ever found to be down
	Duties    []Duty                 // of others, while this manager leads
	Lease     time.Duration          // of the nodes' sessions
	Heartbeat time.Duration

	// Of deciding while this manager leads:

	Inventory  loop.Inventory // nil: nothing is known of what nodes have
	DrainGrace time.Duration  // between no new requests for a task and the wish to stop it
}

// DefaultDrainGrace is long enough for who follows the stack's state to send no
// more requests to a task.
const DefaultDrainGrace = 500 * time.Millisecond

// Assignment and TaskReport are what passes between managers and agents.
type (
	Assignment = stack.Assignment
	TaskReport = stack.TaskReport
)
