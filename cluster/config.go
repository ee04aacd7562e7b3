package cluster

import (
	"context"
	"log/slog"
	"time"

	"github.com/dhow-project/dhow/cluster/allocate"
	"github.com/dhow-project/dhow/cluster/consensus"
	"github.com/dhow-project/dhow/cluster/deploy"
	"github.com/dhow-project/dhow/cluster/loop"
	"github.com/dhow-project/dhow/cluster/vault"
	"github.com/dhow-project/dhow/stack"
)

// Config configures a Manager. Only DataDir is required.
type Config struct {
	DataDir string     // the state is kept in DataDir/cluster
	NodeID  string     // empty: the stored ID, or a new one
	Node    stack.Node // facts about this machine; Open fills in ID, Role and Created
	Log     *slog.Logger
	Subnets allocate.SubnetPicker // nil: networks must name their subnets

	// For deployments. A nil field skips its check or lookup.

	Images   deploy.Images
	Resolver deploy.Resolver
	Volumes  deploy.VolumeNames
	Ports    deploy.NodePorts
	Host     deploy.HostCheck

	// For a cluster of several nodes.

	Stream   consensus.Stream       // connections to the other managers; nil: standalone
	Join     bool                   // wait for the leader's state instead of bootstrapping
	Seal     vault.Sealer           // nil: use a key ring beside the state
	SealKeys func() ([]byte, error) // exports the keys of Seal for another manager
	Liveness Liveness               // nil: no node is ever marked down
	Duties   []Duty                 // further work for the leader

	// Witness returns the highest index of the state that other nodes have seen. It may be nil.
	Witness func(context.Context) uint64

	// DiskProblems lists this node's full disks, which it may be unable to store. It may be nil.
	DiskProblems func() []string

	// For the leader's loop.

	Inventory  loop.Inventory // the nodes' images and volumes; nil: unknown
	Disks      Disks          // the identities of those volumes; nil: none are stored
	DrainGrace time.Duration  // between taking a task out of load balancing and stopping it
}

// DefaultDrainGrace gives all nodes enough time to stop sending requests to a task.
const DefaultDrainGrace = 500 * time.Millisecond
