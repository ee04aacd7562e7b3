package server

import (
	"context"
	"io"
	"net/http"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/deploy"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/plan"
)

// Node is what every node offers, manager or worker.
type Node interface {
	// Manager returns the manager that this node runs now, or cluster.ErrNotLeader on
	// a worker. Promotion, demotion, join and leave replace it, so do not keep it.
	Manager() (Manager, error)
	// Changed is closed at the next change of the state or of the manager.
	Changed() <-chan struct{}
	Network(nameOrID string) (stack.Network, bool)
	Networks() []stack.Network
	// CopyImages copies each image of a stack that no registry has to a second node.
	// The caller repeats the call until it is done.
	CopyImages(ctx context.Context, name string) (done bool, err error)
}

// Manager is the replicated state; cluster.Manager documents the methods. Writes
// succeed only on the leader. Reads come from the local copy, which may be behind.
type Manager interface {
	// Verify returns once every write acknowledged before the call can be read here.
	Verify(ctx context.Context) error
	Index() uint64
	stackManager
	networkManager
	volumeManager
	fileManager
	swarmManager
}

type stackManager interface {
	Deploy(ctx context.Context, req deploy.Request) (*plan.Plan, uint64, error)
	Rollback(ctx context.Context, name string, opt deploy.RollbackOptions) (*plan.Plan, uint64, error)
	RemoveStack(ctx context.Context, name string, opt deploy.RemoveOptions) error
	Control(ctx context.Context, name string, action stack.Action, opt deploy.ControlOptions) error
	Scale(ctx context.Context, name string, counts map[string]int) error
	Stacks() []stack.Status
	Stack(name string) (stack.Status, error)
	StackSince(name string, index uint64) (stack.Status, bool, error)
	History(name string) ([]stack.Revision, error)
	Locate(ref string) (stack.Location, bool)
}

type networkManager interface {
	CreateNetwork(ctx context.Context, n stack.Network) (stack.Network, error)
	RemoveNetwork(ctx context.Context, nameOrID string) error
	NetworkView(nameOrID string) (stack.NetworkView, error)
}

type volumeManager interface {
	VolumeNode(name string) string
	VolumeLost(name string) bool
	VolumeCopies(name string) []stack.VolumeCopy
	BindVolume(ctx context.Context, name, node string, made bool) error
	ClaimVolume(ctx context.Context, name, node string) error
	AwaitVolume(ctx context.Context, name, node string) error
	AdoptVolume(ctx context.Context, name, node string) error
	ForgetVolume(ctx context.Context, name, node string) error
}

type fileManager interface {
	CreateFile(ctx context.Context, kind string, v stack.Secret) error
	RemoveFile(ctx context.Context, kind, name string) error
	Files(kind string) []stack.Secret
	FileContent(kind, name string) ([]byte, error)
}

type swarmManager interface {
	Swarm(ctx context.Context) (cluster.Swarm, error)
	UpdateSwarm(ctx context.Context, version uint64, set cluster.Settings, rotate cluster.RotateTokens) error
	RotateCA(ctx context.Context, opt cluster.RotateCA) error
	Nodes(ctx context.Context) ([]cluster.NodeStatus, error)
	Node(ctx context.Context, ref string) (cluster.NodeStatus, error)
	UpdateNode(ctx context.Context, ref string, version uint64, spec cluster.NodeSpec) error
	RemoveNode(ctx context.Context, ref string, force bool) error
	SaveSnapshot(ctx context.Context, w io.Writer) error
	RestoreSnapshot(ctx context.Context, r io.Reader) error
}

// managerHandler is a handler that needs the replicated state.
type managerHandler func(w http.ResponseWriter, r *http.Request, m Manager) error

// verify calls Verify on this node's current manager.
func (s *server) verify(ctx context.Context) error {
	m, err := s.Node.Manager()
	if err != nil {
		return err
	}
	return m.Verify(ctx)
}

// withManager passes this node's current manager to h.
func (s *server) withManager(h managerHandler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		m, err := s.Node.Manager()
		if err != nil {
			return err
		}
		return h(w, r, m)
	}
}
