package server

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/deploy"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/volumes"
	"github.com/dhow-project/dhow/volumes/backup"
)

// Config is what the handler serves. Engine, Images, Volumes and Node are
// required; a nil Backups, Bus or Cluster answers 501 where it is needed.
type Config struct {
	Engine  Engine
	Images  Images
	Volumes Volumes
	Node    Node
	Backups Backups
	Builder Builder // nil: images cannot be built here
	Bus     Bus
	Cluster Cluster          // nil: a node alone, without the swarm's verbs
	Host    deploy.HostCheck // nil: host paths and devices are not checked when a stack is applied
	Facts   Facts
	Log     *slog.Logger // nil: discarded

	// Layers tells the bytes of all unpacked layers, each counted once, and by
	// image ID the bytes that it shares with others. nil: images share nothing.
	Layers func(ctx context.Context) (total int64, shared map[string]int64, err error)

	// Outage explains why there is no leader; nil: no cause is known.
	Outage func(ctx context.Context) cluster.Outage

	// Shutdown stops all containers because the machine goes down; nil: it cannot.
	Shutdown func(ctx context.Context) error
	// TakeOver lets a copy of a node replace the original; nil: it cannot.
	TakeOver func(ctx context.Context) error
}

// Engine runs the containers of this node. ref is an ID, a unique prefix of
// one, or a name. Errors wrap the sentinels of package runtime.
type Engine interface {
	Create(ctx context.Context, name string, spec stack.ContainerSpec) (id string, warnings []string, err error)
	Start(ctx context.Context, ref string) error
	Stop(ctx context.Context, ref, signal string, grace *time.Duration) error
	Restart(ctx context.Context, ref, signal string, grace *time.Duration) error
	Kill(ctx context.Context, ref, signal string) error
	Pause(ctx context.Context, ref string) error
	Unpause(ctx context.Context, ref string) error
	// Rest is Pause that ends with the daemon, if Unpause does not end it before.
	Rest(ctx context.Context, ref string) error
	Rename(ctx context.Context, ref, name string) error
	Remove(ctx context.Context, ref string, opt runtime.RemoveOptions) error
	Update(ctx context.Context, ref string, res stack.Resources, restart *stack.RestartPolicy) error
	Inspect(ctx context.Context, ref string) (*runtime.Container, error)
	List(ctx context.Context, filter runtime.Filter) ([]runtime.Container, error)
	Prune(ctx context.Context, labels map[string]string) (runtime.PruneReport, error)

	Wait(ctx context.Context, ref string, cond runtime.WaitCondition) (<-chan runtime.ExitStatus, error)
	Logs(ctx context.Context, ref string, opt runtime.LogOptions, emit func(runtime.LogEntry) error) error
	Attach(ctx context.Context, ref string, opt runtime.AttachOptions) (*runtime.Streams, error)
	Resize(ctx context.Context, ref string, rows, cols uint16) error
	Top(ctx context.Context, ref string, psArgs []string) (titles []string, rows [][]string, err error)
	Stats(ctx context.Context, ref string) (*runtime.Stats, error)

	ExecCreate(ctx context.Context, ref string, spec runtime.ExecSpec) (string, error)
	ExecStart(ctx context.Context, execID string, detach bool) (*runtime.Streams, error)
	ExecInspect(ctx context.Context, execID string) (*runtime.Exec, error)
	ExecResize(ctx context.Context, execID string, rows, cols uint16) error
	ExecKill(ctx context.Context, execID, signal string) error

	StatPath(ctx context.Context, ref, path string) (*runtime.PathStat, error)
	CopyFrom(ctx context.Context, ref, path string) (io.ReadCloser, *runtime.PathStat, error)
	Export(ctx context.Context, ref string) (io.ReadCloser, error)
	CopyTo(ctx context.Context, ref, path string, tar io.Reader, opt runtime.CopyOptions) error
}

// Images is the node's image store.
type Images interface {
	Pull(ctx context.Context, ref string, opt runtime.PullOptions) (*runtime.Image, error)
	Push(ctx context.Context, ref string, opt runtime.PushOptions) (runtime.Pushed, error)
	// PushFiles sends the files of a stack to a registry, and PullFiles gets them.
	PushFiles(ctx context.Context, ref string, files []stack.File, opt runtime.PushOptions) (runtime.Pushed, error)
	PullFiles(ctx context.Context, ref string, auth *runtime.RegistryAuth) ([]stack.File, error)
	// Remote asks a registry about an image without pulling it.
	Remote(ctx context.Context, ref string, auth *runtime.RegistryAuth) (runtime.RemoteImage, error)
	// Login checks credentials with a registry (ErrForbidden: they are wrong)
	// and returns an identity token, if the registry gives one.
	Login(ctx context.Context, registry string, auth runtime.RegistryAuth) (token string, err error)
	// Commit makes an image of a container's files, Import one of an archive's. They return its ID.
	Commit(ctx context.Context, containerID, imageID string, n runtime.NewImage) (string, error)
	Import(ctx context.Context, tar io.Reader, n runtime.NewImage) (string, error)
	Load(ctx context.Context, r io.Reader, progress func(runtime.Progress)) ([]string, error)
	Save(ctx context.Context, refs []string, w io.Writer) error
	Tag(ctx context.Context, ref, newRef string) error
	Remove(ctx context.Context, ref string, force, prune bool) (runtime.PruneReport, error)
	List(ctx context.Context) ([]runtime.Image, error)
	Image(ctx context.Context, ref, platform string) (*runtime.Image, error)
	Prune(ctx context.Context, all bool, labels map[string]string) (runtime.PruneReport, error)
}

// Bus carries the node's events.
type Bus interface {
	// Subscribe yields the events between since and until, and those to come
	// when until is zero; a zero since means from now on. The channel is
	// closed when until has passed, ctx is done or the reader was too slow.
	Subscribe(ctx context.Context, since, until time.Time) <-chan runtime.Event
}

// Volumes are the volumes of this node.
type Volumes interface {
	Create(ctx context.Context, spec volumes.Spec) (volumes.Volume, error)
	Inspect(ctx context.Context, name string) (volumes.Volume, error)
	List(ctx context.Context) ([]volumes.Volume, error)
	Remove(ctx context.Context, name string, force bool) error
	Prune(ctx context.Context, all bool, labels map[string]string) (runtime.PruneReport, error)
	Users(name string) []string
	Usage(ctx context.Context, name string) (int64, error)
	LastUse(ctx context.Context, name string) (last time.Time, mounted bool, err error)
}

// Backups saves volumes to repositories and brings them back.
type Backups interface {
	Backup(ctx context.Context, volume, repo string, mode backup.Mode) (backup.Info, error)
	List(ctx context.Context, repo, volume string) ([]backup.Info, error)
	Verify(ctx context.Context, repo, ref string) ([]backup.Check, error)
	Restore(ctx context.Context, repo, ref string, opt backup.RestoreOptions) (backup.Result, error)
	Send(ctx context.Context, volume string, w io.Writer, mode backup.Mode) (warnings []string, err error)
	Import(ctx context.Context, volume string, r io.Reader, mode backup.Mode) (backup.Result, error)
	Receive(ctx context.Context, in backup.Incoming, tree io.Reader) (backup.Result, error)
	BackupAway(ctx context.Context, from backup.Away, v volumes.Spec, repo string, mode backup.Mode) (backup.Info, error)
	RestoreAway(ctx context.Context, to backup.Away, repo, ref string, opt backup.RestoreOptions) (backup.Result, error)
}

// The interfaces below are asked for at run time: what an Engine or an Images
// does not offer is answered with 501.

// connector is an engine that moves containers between networks.
type connector interface {
	ConnectNetwork(ctx context.Context, ref string, a stack.Attachment) error
	DisconnectNetwork(ctx context.Context, ref, network string, force bool) error
}

// Facts describe the daemon. Empty ones are found out or left out.
type Facts struct {
	NodeID          string // of a daemon without Cluster
	Hostname        string
	Version, Commit string
	BuildTime       string
	DataDir, RunDir string
	Started         time.Time
	Runtimes        map[string]string // OCI runtimes: path by name
	DefaultRuntime  string
	StorageDriver   string // "": "overlayfs"
	CgroupDriver    string // "": "cgroupfs"
	Mirrors         []string
	Labels          []string
	Warnings        []string
	WarningsNow     func() []string // what stands in the way of this host at the moment; nil: nothing
}
