package daemon

import (
	"context"

	"github.com/dhow-project/dhow/internal/marker"
)

// maintainMarker keeps the marker of the data directory up to date until ctx ends.
// It follows the state rather than init, join and leave, so it also covers members
// that an older release set up.
func (n *node) maintainMarker(ctx context.Context) error {
	mount := marker.MountOf(n.cfg.DataDir)
	var last *marker.Marker
	for {
		ended, changed := ctx.Err(), n.cluster.Changed()
		if m := n.wantedMarker(mount); last == nil || m != *last {
			n.storeMarker(m)
			last = &m
		}
		if ended != nil { // one more pass, for a leave just before the end
			return ended
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
}

// wantedMarker returns the zero Marker if there is nothing to remember.
func (n *node) wantedMarker(mount string) marker.Marker {
	m := marker.Marker{DataDir: n.cfg.DataDir, Socket: n.cfg.Socket, Mount: mount}
	m.Cluster, m.Node = n.cluster.MemberOf()
	if manager := n.cluster.Manager(); m.Cluster != "" || mount != "" && manager != nil && manager.HasStacks() {
		return m
	}
	return marker.Marker{}
}

// storeMarker only warns of a failure, because many machines have a read-only /etc.
func (n *node) storeMarker(m marker.Marker) {
	var err error
	if m == (marker.Marker{}) {
		err = n.cfg.Markers.Remove(n.cfg.DataDir)
	} else {
		err = n.cfg.Markers.Write(m)
	}
	if err != nil {
		n.cfg.Log.Warn("a missing data directory may go unnoticed at boot: set "+marker.Variable+" to a writable directory on the root disk", "error", err)
	}
}
