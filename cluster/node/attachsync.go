package node

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dhow-project/dhow/stack"
)

// attachmentSyncer sees to it that the managers know of the same containers without a task
// in networks as this machine. It tells the leader of each session which there
// are: those that it knows of besides have gone while it was not reached. And it
// lets those enter again that have vanished from a directory, as when an older
// state was restored: their addresses would be given to others.
type attachmentSyncer struct {
	ms            *membership
	syncedSession uint64        // the last session whose leader knows them
	missingSince  time.Time     // some have been missed since; zero: none are
	backoff       time.Duration // between two tries to let them in
}

const (
	minReattachDelay = time.Second // longer than a directory is behind
	maxReattachDelay = time.Minute // that rest grows to
	resyncInterval   = time.Minute // between two looks when nothing changes: what comes and goes at once changes nothing
)

// syncAttachments is the keeper's loop.
func (ms *membership) syncAttachments(ctx context.Context) error {
	if ms.n.cfg.Plain == nil {
		return nil
	}
	s := &attachmentSyncer{ms: ms, backoff: minReattachDelay}
	for {
		seen := ms.client.Changed()
		timer := time.NewTimer(s.sync(ctx))
		select {
		case <-ctx.Done():
			timer.Stop()
			return ctx.Err()
		case <-seen:
			timer.Stop()
		case <-timer.C:
		}
	}
}

// sync does what there is to do, and returns when to look again at the latest.
func (s *attachmentSyncer) sync(ctx context.Context) time.Duration {
	session := s.ms.client.Sessions()
	if session != s.syncedSession {
		if s.ms.client.Leader() == "" {
			return resyncInterval
		}
		if err := s.ms.reportAttachments(ctx); err != nil {
			if ctx.Err() == nil {
				s.ms.log.Warn("tell which containers are still in networks", "error", err)
			}
			return retryInterval
		}
		s.syncedSession = session
	}
	missing := s.ms.missingAttachments()
	if len(missing) == 0 {
		s.missingSince, s.backoff = time.Time{}, minReattachDelay
		return resyncInterval
	}
	if s.missingSince.IsZero() {
		s.missingSince = time.Now()
	}
	if left := s.backoff - time.Since(s.missingSince); left > 0 {
		return left
	}
	s.ms.reattach(ctx, missing)
	s.missingSince, s.backoff = time.Now(), min(2*s.backoff, maxReattachDelay)
	return s.backoff
}

// blockAttach lets nobody enter until the function returned is called.
func (ms *membership) blockAttach() (done func()) {
	finished := make(chan struct{})
	ms.mu.Lock()
	ms.syncing = finished
	ms.mu.Unlock()
	return func() {
		ms.mu.Lock()
		ms.syncing = nil
		ms.mu.Unlock()
		close(finished)
	}
}

// reportAttachments tells the leader of all containers without a task.
func (ms *membership) reportAttachments(ctx context.Context) error {
	defer ms.blockAttach()()
	ids := map[string]bool{}
	var left []attachment
	ms.mu.Lock() // before the list is asked for: what left one of them is on its way into the other
	for at := range ms.attached {
		ids[at.ID] = true
	}
	for at := range ms.pendingDetach {
		left = append(left, at)
	}
	ms.mu.Unlock()
	for _, id := range ms.n.cfg.Plain() {
		ids[id] = true
	}
	for _, at := range left {
		if err := ms.detach(ctx, at.ID, at.Network); err != nil {
			return err
		}
	}
	return ms.requestRetain(ctx, slices.Sorted(maps.Keys(ids)))
}

// missingAttachments are the containers that have entered networks whose directories do not
// have them.
func (ms *membership) missingAttachments() (out []attachment) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	for at, ep := range ms.attached {
		if ep == nil { // it is on its way
			continue
		}
		d := ms.client.Directory(ep.Network)
		if d == nil || !slices.ContainsFunc(d.Endpoints, func(o stack.Endpoint) bool { return o.ID == ep.ID && o.Node == ms.node }) {
			out = append(out, at)
		}
	}
	slices.SortFunc(out, func(a, b attachment) int {
		return cmp.Or(strings.Compare(a.ID, b.ID), strings.Compare(a.Network, b.Network))
	})
	return out
}

// reattachTimeout bounds how long others wait to enter while some do so again.
const reattachTimeout = 10 * time.Second

// reattach lets containers enter again, with the addresses that they have.
func (ms *membership) reattach(ctx context.Context, list []attachment) {
	defer ms.blockAttach()()
	ctx, cancel := context.WithTimeout(ctx, reattachTimeout)
	defer cancel()
	for _, at := range list {
		ms.mu.Lock()
		ep := ms.attached[at]
		ms.mu.Unlock()
		if ep == nil {
			continue // it has left, or it is on its way
		}
		_, err := ms.requestAttach(ctx, *ep)
		ms.mu.Lock()
		_, still := ms.attached[at]
		ms.mu.Unlock()
		if !still { // the word that it leaves may have come first
			err = errors.Join(err, ms.detach(ctx, at.ID, at.Network))
		}
		log := ms.log.With("container", ep.ID, "network", ep.Network, "ipv4", ep.IPv4, "ipv6", ep.IPv6)
		if err != nil {
			log.Warn("the managers do not know of a container in a network", "error", err)
		} else {
			log.Info("the managers did not know of a container in a network")
		}
	}
}
