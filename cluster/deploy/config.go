package deploy

import (
	"context"
	"log/slog"

	"github.com/dhow-project/dhow/cluster/allocate"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/vault"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// Config is what a Deployer works with. The fields before Environment are required.
type Config struct {
	Node     string // ID of this node
	Store    *state.Store
	Writer   Writer
	Vault    *vault.Vault
	Networks allocate.Allocator
	Log      *slog.Logger
	Environment
}

// Environment supplies the facts that are not in the replicated state. A nil field
// skips the check or lookup that needs it.
type Environment struct {
	Host      HostCheck
	Ports     NodePorts
	Images    Images
	Resolver  Resolver
	Volumes   VolumeNames
	Inventory Inventory
}

// Writer serializes commands to the replicated state.
type Writer interface {
	// Lock returns when the store holds every earlier command and no other writer runs.
	Lock(ctx context.Context) error
	Unlock()
	// Propose stores changes as one command and returns its index. Without changes
	// it returns the current index.
	Propose(ctx context.Context, changes []state.Change) (uint64, error)
}

// HostCheck reports the host paths and devices that a service or volume needs and
// this machine lacks. It must not change anything.
type HostCheck interface {
	CheckService(s stack.Service) stack.Problems
	CheckVolume(v stack.Volume) stack.Problems
}

// NodePorts asks a node which host ports are held by processes outside the cluster.
// It returns a sentence for each: "port 80/tcp is in use by process nginx (pid 812)".
type NodePorts interface {
	PortsTaken(ctx context.Context, node string, ports []stack.Port) ([]string, error)
}

// Images looks up an image on this node.
type Images interface {
	Image(ctx context.Context, ref, platform string) (*runtime.Image, error)
}

// Resolver looks up an image at its registry or on other nodes, without pulling it.
type Resolver interface {
	Resolve(ctx context.Context, ref string, opt runtime.PullOptions) (stack.Pin, error)
}

// VolumeNames lists the real names of this node's volumes.
type VolumeNames interface {
	VolumeNames() (map[string]bool, error)
}

// Inventory returns what another node has reported. version is 0 before its first report.
type Inventory interface {
	Inventory(node string) (images, volumes []string, version uint64)
}
