package backup

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/volumes"
	"github.com/dhow-project/dhow/volumes/backup/archive"
)

// A volume and a repository may be on different nodes. The volume's node quiets
// the users, reads or exchanges the tree and brings the users back; the engine of
// the repository runs where the command was typed. Between them goes the archive,
// as fast as the slower side takes it. Either side that ends early cuts it, and
// the other takes a stream that was cut for no archive at all.

// Away is a volume on another node.
type Away interface {
	// Save begins to stream the content. Its users are quiet until all of it was
	// read or the stream is closed.
	Save(ctx context.Context, mode Mode) (AwayArchive, error)
	// Load is Receive on that node.
	Load(ctx context.Context, in Incoming, tree io.Reader) (Result, error)
}

// AwayArchive is an Archive that must be closed.
type AwayArchive interface {
	Archive
	io.Closer
}

// Incoming says what becomes of an archive that comes from another node.
type Incoming struct {
	Spec volumes.Spec // of the volume, should it be made
	New  bool         // one that exists is a conflict
	Mode Mode         // as in RestoreOptions
}

// BackupAway is Backup for a volume on another node, which v describes.
func (s *Service) BackupAway(ctx context.Context, from Away, v volumes.Spec, repo string, mode Mode) (Info, error) {
	info, err := s.backupAway(ctx, from, v, repo, mode)
	if err != nil {
		return Info{}, fmt.Errorf("back up volume %s: %w", v.Name, err)
	}
	s.cfg.Log.Info("volume of another node backed up", "volume", v.Name, "backup", info.ID, "repository", repo, "files", info.Files, "bytes", info.Bytes)
	return info, nil
}

func (s *Service) backupAway(ctx context.Context, from Away, v volumes.Spec, repo string, mode Mode) (info Info, err error) {
	if mode, err = modeOr(mode, Pause); err != nil {
		return info, err
	}
	engine, err := s.open(ctx, repo, true) // before anybody is quieted for nothing
	if err != nil {
		return info, err
	}
	tree, err := from.Save(ctx, mode)
	if err != nil {
		return info, err
	}
	defer func() { err = errors.Join(err, tree.Close()) }()
	return engine.PutArchive(ctx, Info{Volume: v.Name, Mode: mode, Driver: v.Driver, Options: v.Options, Labels: v.Labels}, tree)
}

// newest opens a repository and finds a backup that can be used.
func (s *Service) newest(ctx context.Context, repo, ref string) (Engine, Info, error) {
	if ref == "" {
		return nil, Info{}, fmt.Errorf("no backup is named: %w", runtime.ErrInvalid)
	}
	engine, err := s.open(ctx, repo, false)
	if err != nil {
		return nil, Info{}, err
	}
	list, err := find(ctx, engine, ref)
	if err != nil {
		return nil, Info{}, err
	}
	b := list[len(list)-1]
	if b.Error != "" {
		return nil, Info{}, fmt.Errorf("backup %s of %s cannot be used (name an older one as NAME@ID): %s", b.ID, b.Volume, b.Error)
	}
	return engine, b, nil
}

// RestoreAway is Restore for a volume on another node, or one that is to be made there.
func (s *Service) RestoreAway(ctx context.Context, to Away, repo, ref string, opt RestoreOptions) (Result, error) {
	res, err := s.restoreAway(ctx, to, repo, ref, opt)
	if err != nil {
		return Result{}, fmt.Errorf("restore %s: %w", ref, err)
	}
	s.cfg.Log.Info("volume restored on another node", "volume", res.Volume, "backup", res.Backup, "files", res.Files, "bytes", res.Bytes)
	return res, nil
}

func (s *Service) restoreAway(ctx context.Context, to Away, repo, ref string, opt RestoreOptions) (Result, error) {
	mode, err := modeOr(opt.Mode, Stop)
	if err != nil {
		return Result{}, err
	}
	engine, b, err := s.newest(ctx, repo, ref)
	if err != nil {
		return Result{}, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r, w := io.Pipe()
	read := make(chan error, 1)
	go func() {
		err := engine.GetArchive(ctx, b, w)
		w.CloseWithError(err) // nil is the end of a whole archive
		read <- err
	}()
	res, err := to.Load(ctx, Incoming{Spec: opt.spec(b), New: opt.As != "", Mode: mode}, r)
	r.CloseWithError(errEnough)
	if rerr := <-read; rerr != nil && !errors.Is(rerr, errEnough) {
		err = fmt.Errorf("backup %s: %w", b.ID, rerr) // the cause: the other side only saw a stream that was cut
	}
	res.Backup = b.ID
	return res, err
}

// errEnough ends the reading of a backup that nobody takes any more.
var errEnough = errors.New("the other node takes no more")

// spec is the volume that a restore of b makes when there is none.
func (o RestoreOptions) spec(b Info) volumes.Spec {
	if o.As != "" {
		return volumes.Spec{Name: o.As, Labels: copyLabels(b.Labels)}
	}
	return volumes.Spec{Name: b.Volume, Driver: b.Driver, Options: b.Options, Labels: b.Labels}
}

// Receive makes an archive that comes from another node the content of a volume,
// as Restore does with one that is here.
func (s *Service) Receive(ctx context.Context, in Incoming, tree io.Reader) (Result, error) {
	var sum archive.Summary
	mode, err := modeOr(in.Mode, Stop)
	fill := func(dir string) (err error) {
		sum, err = archive.Extract(ctx, tree, dir, nil)
		return err
	}
	switch {
	case err != nil:
	case in.New:
		err = s.create(ctx, in.Spec, fill)
	default:
		err = s.into(ctx, in.Spec, mode, fill)
	}
	if err != nil {
		return Result{}, fmt.Errorf("restore volume %s: %w", in.Spec.Name, err)
	}
	s.cfg.Log.Info("volume restored from another node", "volume", in.Spec.Name, "files", sum.Files, "bytes", sum.Bytes)
	return Result{Volume: in.Spec.Name, Files: sum.Files, Bytes: sum.Bytes, Warnings: sum.Warnings}, nil
}
