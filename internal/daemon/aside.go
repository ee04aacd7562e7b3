package daemon

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/cluster/dispatch"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/volumes"
)

// A returning node may find that one of its volumes was restored on another node,
// where services now use it. The local volume keeps its content and is renamed,
// so that one name never means two volumes. The user decides what becomes of it.

// asideEvery is the retry interval for a volume that containers still use.
const asideEvery = time.Second

// asideFormat formats the time in a volume's new name.
const asideFormat = "20060102T150405"

// setAside renames such volumes, each when its last container is gone.
func (n *node) setAside(ctx context.Context) error {
	logged := map[string]bool{} // volumes whose failed rename was logged
	for {
		changed := n.cluster.Changed()
		view, _ := n.cluster.View()
		wait := false
		for _, r := range view.Restored {
			if slices.Contains(r.Stale, n.cluster.Self()) {
				wait = n.setAsideOne(ctx, r, logged) || wait
			}
		}
		var again <-chan time.Time
		if wait {
			again = time.After(asideEvery)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-again:
		}
	}
}

// setAsideOne renames one volume and reports whether to retry.
func (n *node) setAsideOne(ctx context.Context, r dispatch.Restored, logged map[string]bool) (again bool) {
	v, err := n.volumes.Inspect(ctx, r.Name)
	if err != nil || !outdated(v, r) {
		return false
	}
	next := asideName(r.Name, time.Unix(0, r.Time))
	err = n.volumes.Rename(ctx, r.Name, next, map[string]string{api.SetAsideLabel: r.Name})
	log := n.cfg.Log.With("volume", r.Name, "restored on", n.cluster.Name(r.Node))
	var used *volumes.InUse
	switch {
	case err == nil:
		log.Warn("volume was restored on another node; what this node has is set aside under another name", "name", next)
		return false
	case errors.As(err, &used):
		if !logged[r.Name] {
			log.Warn("volume was restored on another node; what this node has is set aside when its containers are gone", "containers", used.Users)
		}
		logged[r.Name] = true
		return true
	case errors.Is(err, runtime.ErrNotFound):
		return false
	}
	if !logged[r.Name] {
		log.Error("set volume aside", "error", err)
	}
	logged[r.Name] = true
	return true
}

// outdated reports whether v is the volume that the restore replaced. It compares the
// clocks of two machines only if an older release left the ID unknown.
func outdated(v volumes.Volume, r dispatch.Restored) bool {
	if r.ID != "" {
		return v.ID() == r.ID
	}
	return v.Created.UnixNano() < r.Time
}

// asideName is the new name of a volume that was restored elsewhere.
func asideName(name string, restored time.Time) string {
	const longest = 255
	suffix := fmt.Sprintf(".before-%s", restored.UTC().Format(asideFormat))
	return name[:min(len(name), longest-len(suffix))] + suffix
}
