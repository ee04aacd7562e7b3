package cluster

import (
	"context"
	"fmt"
	"io"
	"maps"

	"github.com/dhow-project/dhow/cluster/binding"
	"github.com/dhow-project/dhow/cluster/consensus"
	"github.com/dhow-project/dhow/cluster/seal"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/vault"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// RestoreSnapshot atomically replaces the cluster's state with an archive. The cluster
// keeps its ID, CA, tokens and nodes. Archived nodes are matched to current ones, and
// sealed data is sealed again with this cluster's keys.
func (m *Manager) RestoreSnapshot(ctx context.Context, r io.Reader) error {
	if err := m.write.Lock(ctx); err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	defer m.write.Unlock()
	now := m.store.Snapshot()
	if now.Cluster() == nil {
		return fmt.Errorf("restore snapshot: %w", ErrNotLeader)
	}
	_, err := m.raft.Restore(ctx, r, func(s *state.Store, h consensus.Header) error {
		keys, err := seal.Of(h.Extra[sealKeys])
		if len(h.Extra[sealKeys]) == 0 {
			keys, err = &seal.Ring{}, nil
		}
		if err != nil {
			return fmt.Errorf("%w: keys of the archive: %w", runtime.ErrInvalid, err)
		}
		t := restorer{current: now, archive: s.Snapshot(), seal: m.cfg.Seal, keys: keys}
		changes, err := t.changes()
		if err != nil {
			return err
		}
		return s.Apply(h.Index, state.Command{Time: wallclock.Now().UnixNano(), Changes: changes})
	})
	if err != nil {
		return leadership(err)
	}
	m.log.Warn("the cluster's state was replaced by a snapshot's")
	return nil
}

// restorer adapts the state of an archive to this cluster.
type restorer struct {
	current, archive *state.Snapshot
	seal             vault.Sealer
	keys             *seal.Ring // of the archive
	matches          map[string]string
}

func (t *restorer) changes() ([]state.Change, error) {
	t.matches = matchNodes(t.archive.Nodes(), t.current.Nodes())
	out := t.nodes()
	for _, part := range []func() ([]state.Change, error){t.cluster, t.stacks, t.contents} {
		more, err := part()
		if err != nil {
			return nil, err
		}
		out = append(out, more...)
	}
	return append(out, binding.Restore(t.archive, t.current, t.matches)...), nil
}

// matchNodes maps archived nodes to current ones, by ID or else by a unique host name.
func matchNodes(archived, now []*stack.Node) map[string]string {
	is, named := map[string]bool{}, map[string][]string{}
	for _, n := range now {
		is[n.ID] = true
		named[n.Hostname] = append(named[n.Hostname], n.ID)
	}
	out := map[string]string{}
	for _, n := range archived {
		if list := named[n.Hostname]; is[n.ID] {
			out[n.ID] = n.ID
		} else if len(list) == 1 && n.Hostname != "" {
			out[n.ID] = list[0]
		}
	}
	return out
}

// nodes keeps the current nodes. One without labels inherits those of its archived
// match.
func (t *restorer) nodes() (out []state.Change) {
	labels := map[string]map[string]string{}
	for _, n := range t.archive.Nodes() {
		if t.current.Node(n.ID) == nil {
			out = append(out, state.Change{Delete: &state.Key{Table: state.TableNode, Name: n.ID}})
		}
		if match := t.matches[n.ID]; match != "" && len(n.Labels) > 0 {
			labels[match] = n.Labels
		}
	}
	for _, n := range t.current.Nodes() {
		c := *n
		if len(c.Labels) == 0 {
			c.Labels = maps.Clone(labels[c.ID])
		}
		out = append(out, state.Change{Node: &c})
	}
	return out
}

// cluster restores the settings and keeps the fields that the nodes' certificates and
// keys depend on.
func (t *restorer) cluster() ([]state.Change, error) {
	c := *t.current.Cluster()
	if archived := t.archive.Cluster(); archived != nil {
		port := c.Settings.DataPathPort
		c.Settings = archived.Settings
		c.Settings.DataPathPort = port
		if len(archived.SumKey) > 0 { // the archived sums were made with this key
			key, err := t.reseal(archived.SumKey, vault.AboutSums)
			if err != nil {
				return nil, err
			}
			c.SumKey = key
		}
	}
	c.Version++
	return []state.Change{{Cluster: &c}}, nil
}

// stacks reseals the credentials of stacks and maps their home nodes.
func (t *restorer) stacks() (out []state.Change, err error) {
	for _, s := range t.archive.Stacks() {
		c := *s
		match := t.matches[c.Spec.Home]
		if len(c.Logins) == 0 && (match == "" || match == c.Spec.Home) {
			continue
		}
		if match != "" {
			c.Spec.Home = match
		}
		if len(c.Logins) > 0 {
			if c.Logins, err = t.reseal(c.Logins, vault.AboutLogins(c.Name)); err != nil {
				return nil, err
			}
		}
		out = append(out, state.Change{Stack: &c})
	}
	return out, nil
}

// contents reseals secrets and configs.
func (t *restorer) contents() (out []state.Change, err error) {
	for _, s := range t.archive.Secrets() {
		c := *s
		if c.Versions, err = t.versions(vault.Secret, s.Versions); err != nil {
			return nil, err
		}
		out = append(out, state.Change{Secret: &c})
	}
	for _, s := range t.archive.Configs() {
		c := *s
		if c.Versions, err = t.versions(vault.Config, s.Versions); err != nil {
			return nil, err
		}
		out = append(out, state.Change{Config: &c})
	}
	return out, nil
}

func (t *restorer) versions(kind string, list []state.Content) (out []state.Content, err error) {
	for _, v := range list {
		if v.Sealed, err = t.reseal(v.Sealed, vault.AboutContent(kind, v.Sum)); err != nil {
			return nil, err
		}
		out = append(out, v)
	}
	return out, nil
}

// reseal seals data from the archive with this cluster's key.
func (t *restorer) reseal(sealed []byte, about string) ([]byte, error) {
	if _, err := t.seal.Open(sealed, about); err == nil {
		return sealed, nil
	}
	plain, err := t.keys.Open(sealed, about)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", runtime.ErrInvalid, err)
	}
	return t.seal.Seal(plain, about)
}
