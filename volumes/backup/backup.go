package backup

import (
	"context"
	"io"
	"log/slog"

	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/volumes"
)

// Mode says what happens to the containers that use a volume meanwhile.
type Mode = stack.BackupMode

// The modes.
const (
	Live  = stack.BackupLive  // they run on
	Pause = stack.BackupPause // they are frozen; the default
	Stop  = stack.BackupStop  // they are stopped and started again
)

// Info describes one backup in a repository.
type Info = stack.Backup

// Check is the result of verifying one backup.
type Check = stack.BackupCheck

// Result of a restore or an import.
type Result = stack.RestoreResult

// Engine keeps backups in one repository.
type Engine interface {
	// Put stores the tree below dir; meta has Volume, Mode, Driver, Options and Labels set.
	// On an error nothing is visible in the repository.
	Put(ctx context.Context, meta Info, dir string) (Info, error)
	// List returns the backups of volume ("" is all), oldest first.
	List(ctx context.Context, volume string) ([]Info, error)
	// Verify reads a whole backup and compares every checksum.
	Verify(ctx context.Context, b Info) error
	// Get writes the tree into dir, an empty directory, and verifies it on the way.
	Get(ctx context.Context, b Info, dir string) (Result, error)

	// PutArchive is Put for a tree that comes from another node.
	PutArchive(ctx context.Context, meta Info, tree Archive) (Info, error)
	// GetArchive is Get for one that goes there, as a stream of archive.Write. What
	// was written before an error is not to be used.
	GetArchive(ctx context.Context, b Info, w io.Writer) error
}

// Archive is a volume's content on its way: a stream of archive.Write.
type Archive interface {
	io.Reader
	Warnings() []string // of who wrote it; known when Read has returned io.EOF
}

// Opener opens a repository; create makes a missing one.
type Opener func(ctx context.Context, url string, create bool) (Engine, error)

// Volumes is what backups need of the volume manager.
type Volumes interface {
	Inspect(ctx context.Context, name string) (volumes.Volume, error)
	Users(name string) []string
	// Still keeps containers from starting on a volume, and from being woken, until release is called.
	Still(ctx context.Context, name string) (users []string, release func(), err error)
	Hold(ctx context.Context, name string) (dir string, release func() error, err error)
	Replace(ctx context.Context, name string, fill func(dir string) error, quiet func() (func() error, error)) error
	CreateFrom(ctx context.Context, s volumes.Spec, fill func(dir string) error) (volumes.Volume, error)
}

// Users controls containers; the engine's adapter implements it. Its errors name the container.
type Users interface {
	// Running says whether the container runs and is not paused; false for an
	// unknown one. It waits for a start that is under way.
	Running(ctx context.Context, id string) (bool, error)
	Pause(ctx context.Context, id string) error
	Unpause(ctx context.Context, id string) error // nil when it is gone or not paused
	Stop(ctx context.Context, id string) error
	Start(ctx context.Context, id string) error // nil when it is gone or runs
}

// Config of a Service.
type Config struct {
	Volumes Volumes
	Users   Users             // nil: volumes with users can be backed up live only
	DataDir string            // the journal lives in DataDir/backup-journal
	Engines map[string]Opener // by URL scheme; "file" also serves plain paths
	Log     *slog.Logger
}

// RestoreOptions of Restore and Import.
type RestoreOptions struct {
	As   string // name of a new volume; "": in place
	Mode Mode   // for the users of the volume while its content is exchanged; "" is Stop
}
