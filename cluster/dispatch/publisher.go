package dispatch

import (
	"fmt"
	"sync"
	"sync/atomic"
)

// publisher follows the state during one leader term. It updates the feeds and
// wakes only the subscriptions that a change concerns.
type publisher struct {
	core  Core
	specs *specCache
	index atomic.Uint64 // all changes up to this index are published
	nodes atomic.Int64  // size of the cluster

	// mu is also held while a feed is read from the state, so that an older
	// read never overwrites a newer one.
	mu            sync.Mutex
	feeds         map[tableID]*feed          // the cluster table, and the directories that have readers
	subscriptions map[string][]*subscription // by node; a replaced session keeps its own until it ends
}

func newPublisher(core Core, specs *specCache) (*publisher, error) {
	p := &publisher{core: core, specs: specs, feeds: map[tableID]*feed{}, subscriptions: map[string][]*subscription{}}
	p.index.Store(core.Index())
	_, err := p.ensureFeedLocked(clusterTable)
	return p, err
}

// publish distributes the changes of the state that are not published yet.
func (p *publisher) publish() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.publishLocked()
}

// catchUp returns when the feeds are at least as new as anything that the
// caller has read from the state.
func (p *publisher) catchUp() error {
	index := p.core.Index()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.index.Load() >= index {
		return nil
	}
	return p.publishLocked()
}

func (p *publisher) publishLocked() error {
	t := p.core.Touched(p.index.Load())
	for id, keys := range p.outdatedLocked(t) {
		if err := p.load(id, p.feeds[id], keys); err != nil {
			return err
		}
	}
	if t.All {
		t.Nodes = make(map[string][]string, len(p.subscriptions))
		for node := range p.subscriptions {
			t.Nodes[node] = nil
		}
	}
	for node, tasks := range t.Nodes {
		for _, s := range p.subscriptions[node] {
			s.markTasks(tasks)
		}
	}
	p.index.Store(t.Index)
	return nil
}

// outdatedLocked returns the keys to reload by feed; nil stands for all keys.
func (p *publisher) outdatedLocked(t Touched) map[tableID][]string {
	out := map[tableID][]string{}
	for topic, keys := range t.Topics {
		if id := directoryTable(topic); p.feeds[id] != nil {
			out[id] = keys
		}
	}
	if t.View {
		out[clusterTable] = nil
	}
	if t.All {
		for id := range p.feeds {
			out[id] = nil
		}
	}
	return out
}

// load reads keys of a feed from the state; nil stands for all keys.
func (p *publisher) load(id tableID, f *feed, keys []string) error {
	if id == clusterTable {
		v := p.core.View()
		p.nodes.Store(int64(len(v.Nodes)))
		return f.update(splitView(v), nil)
	}
	if err := f.update(splitDirectory(p.core.Directory(id.topic, keys)), keys); err != nil {
		return fmt.Errorf("directory of %q: %w", id.topic, err)
	}
	return nil
}

func (p *publisher) ensureFeedLocked(id tableID) (*feed, error) {
	if f := p.feeds[id]; f != nil {
		return f, nil
	}
	f := &feed{records: table{}, readers: map[*subscription]bool{}}
	if err := p.load(id, f, nil); err != nil {
		return nil, err
	}
	p.feeds[id] = f
	return f, nil
}

// releaseLocked removes a reader from a feed, and a directory with its last reader.
func (p *publisher) releaseLocked(id tableID, s *subscription) {
	f := p.feeds[id]
	delete(f.readers, s)
	if len(f.readers) == 0 && id != clusterTable {
		delete(p.feeds, id)
	}
}
