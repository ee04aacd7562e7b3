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

// attachmentSyncer keeps the managers' list of this node's standalone containers
// correct. It sends the full list once per session, so that the leader drops the
// containers that disappeared while it was unreachable. It also reattaches
// containers that are missing from a directory, for example after a snapshot
// restore, before their addresses are allocated again.
type attachmentSyncer struct {
	ms            *membership
	syncedSession uint64        // the last session that received the list
	missingSince  time.Time     // zero while no attachment is missing
	backoff       time.Duration // delay before the next reattach
}

const (
	minReattachDelay = time.Second // longer than a directory normally lags
	maxReattachDelay = time.Minute
	resyncInterval   = time.Minute // catches changes that cancel out and so wake nobody
)

// syncAttachments runs an attachmentSyncer until ctx ends.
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

// sync makes one pass and returns the longest time to wait before the next.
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

// blockAttach makes new attachments wait until done is called.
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

// reportAttachments sends the leader the full list of standalone containers.
func (ms *membership) reportAttachments(ctx context.Context) error {
	defer ms.blockAttach()()
	ids := map[string]bool{}
	var left []attachment
	ms.mu.Lock() // read this before calling Plain, so that no container is missed by both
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

// missingAttachments returns the attachments that their network's directory lacks.
func (ms *membership) missingAttachments() (out []attachment) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	for at, ep := range ms.attached {
		if ep == nil { // request in flight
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

// reattachTimeout bounds how long reattach blocks new attachments.
const reattachTimeout = 10 * time.Second

// reattach registers containers again, with their current addresses.
func (ms *membership) reattach(ctx context.Context, list []attachment) {
	defer ms.blockAttach()()
	ctx, cancel := context.WithTimeout(ctx, reattachTimeout)
	defer cancel()
	for _, at := range list {
		ms.mu.Lock()
		ep := ms.attached[at]
		ms.mu.Unlock()
		if ep == nil {
			continue // detached, or a request is in flight
		}
		_, err := ms.requestAttach(ctx, *ep)
		ms.mu.Lock()
		_, still := ms.attached[at]
		ms.mu.Unlock()
		if !still { // a concurrent detach may have reached the leader first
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
