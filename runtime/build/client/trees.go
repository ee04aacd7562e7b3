package client

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"sync"

	"github.com/moby/buildkit/session"
	"github.com/moby/buildkit/session/filesync"
	"github.com/tonistiigi/fsutil"
	"github.com/tonistiigi/fsutil/types"
)

// tree is a directory that the builder may read.
type tree struct {
	id string // the same for the same directory
	fs fsutil.FS
}

func directory(path string) (tree, error) {
	fs, err := fsutil.NewFS(path)
	return tree{path, fs}, err
}

// key shortens an ID. The builder uses a directory's key to find its previous copy,
// so that only changes are sent.
func key(id string) string {
	sum := sha256.Sum256([]byte(id))
	return hex.EncodeToString(sum[:8])
}

// assignSessions decides which session offers each directory. Usually it is the
// build's own. A directory that several builds use gets a separate session, so that
// BuildKit transfers and processes it once. So does the directory of a service that
// others build on, because they include its steps.
func assignSessions(jobs map[string]*job) map[string]tree {
	uses, bases := map[string]int{}, map[string]bool{}
	for _, j := range jobs {
		own := map[string]bool{}
		for _, t := range j.inputs.trees {
			if !own[t.id] {
				own[t.id] = true
				uses[t.id]++
			}
		}
		for _, base := range j.inputs.linked {
			bases[base] = true
		}
	}
	common := map[string]tree{}
	for name, j := range jobs {
		for _, t := range j.inputs.trees {
			if uses[t.id] > 1 || bases[name] {
				common[t.id] = t
			}
		}
	}
	return common
}

// share opens sessions for common directories, and returns them by the
// directory's ID. end closes them.
func share(ctx context.Context, common map[string]tree, dial session.Dialer) (ids map[string]string, end func(), err error) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	var open []*session.Session
	end = func() {
		for _, s := range open {
			_ = s.Close()
		}
		cancel()
		running.Wait()
	}
	ids = map[string]string{}
	for id, t := range common {
		s, err := session.NewSession(ctx, key(id))
		if err != nil {
			end()
			return nil, nil, err
		}
		fs, err := fsutil.NewFilterFS(t.fs, &fsutil.FilterOpt{Map: ofRoot})
		if err != nil {
			end()
			return nil, nil, err
		}
		s.Allow(filesync.NewFSSyncProvider(anyName{fs}))
		open = append(open, s)
		ids[id] = s.ID()
		// An error is one of the connection, which the builds see as well.
		running.Go(func() { _ = s.Run(ctx, dial) })
	}
	return ids, end, nil
}

// ofRoot makes files belong to root in the image, as those of a build's own session do.
func ofRoot(_ string, st *types.Stat) fsutil.MapResult {
	st.Uid, st.Gid = 0, 0
	return fsutil.MapResultKeep
}

// anyName is one directory, whatever builds call it: "context", "dockerfile".
type anyName struct{ fs fsutil.FS }

func (a anyName) LookupDir(string) (fsutil.FS, bool) { return a.fs, true }
