package cluster

import (
	"log/slog"
	"time"

	"github.com/dhow-project/dhow/cluster/consensus"
	"github.com/dhow-project/dhow/cluster/loop"
	"github.com/dhow-project/dhow/stack"
)

// Config of a Manager. Only DataDir is required.
type Config struct {
	DataDir  string     // the manager keeps its state in DataDir/cluster
	NodeID   string     // "": the one of the last start, or a new one
	Node     stack.Node // facts about this machine; ID, Role and Created are filled in
	Log      *slog.Logger
	Subnets  SubnetPicker // nil: networks must name their subnets
	Images   Images       // of this node; nil: it has none to pin when a stack is applied
	Resolver Resolver     // of images that this node does not have; nil: they are not pinned
	Volumes  VolumeNames  // nil: external volumes are not checked when a stack is applied
	Ports    NodePorts    // nil: nodes are not asked whether ports are free when a stack is applied
	Host     HostCheck    // nil: host paths and devices are not checked when a stack is applied

	// Of a manager among several:

	Stream    consensus.Stream       // connections to the others; nil: this machine alone
	Join      bool                   // without a state of its own: wait for the leader to send it
	Seal      Sealer                 // nil: with keys of its own beside the state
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

// SubnetPicker chooses address ranges for a network.
type SubnetPicker interface {
	// Pick returns the ranges of want: the subnets that it asks for, checked, or
	// free ones, and free ones for services' virtual addresses.
	Pick(want stack.Network, beside Beside) (Picked, error)
}

// Beside is what a network's ranges must not meet, and where they come from.
type Beside struct {
	Networks []stack.Network
	Nodes    map[string][]string // what nodes use themselves, as CIDR, by the node's name
	Pools    []string            // of the cluster: "10.20.0.0/16"; none: the machine's own
	Size     int                 // prefix length of the subnets of Pools; 0: 24
	Seed     string              // of the cluster's own IPv6 range; "": the machine's own
}

// Picked are a network's ranges.
type Picked struct {
	Subnets []stack.Subnet // complete with gateways
	Virtual []string       // a range for each family of Subnets, outside of them; none for a network that does not span nodes
}

// VolumeNames lists the real names of the volumes that exist.
type VolumeNames interface {
	VolumeNames() (map[string]bool, error)
}

// ControlOptions of Control.
type ControlOptions struct {
	Volumes  bool           // with Remove: anonymous volumes of the containers too
	Services []string       // empty: all of the stack
	Grace    *time.Duration // between stop signal and kill; nil: the specs' own
}

// RemoveOptions of RemoveStack.
type RemoveOptions struct {
	Volumes  bool           // anonymous volumes of its containers too
	Services []string       // only these; the stack stays. Empty: all of the stack
	Grace    *time.Duration // between stop signal and kill; nil: the specs' own
}

// Assignment and TaskReport are what passes between managers and agents.
type (
	Assignment = stack.Assignment
	TaskReport = stack.TaskReport
)
