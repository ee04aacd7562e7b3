package dispatch

import (
	"slices"
	"sync"
)

// subscription knows which records one node has and computes the batches that
// keep it up to date. One goroutine calls next and close.
type subscription struct {
	publisher *publisher
	node      string
	wake      wakeup // signalled when next may have a batch

	own     ownTables
	cursors map[tableID]*cursor // empty before the first batch
	digests map[tableID]digest  // from the hello; nil after the first batch

	mu    sync.Mutex
	dirty dirty // guarded by mu
}

// dirty says what may have changed for a node since its last batch.
type dirty struct {
	topics   bool // the set of directories that it needs
	allTasks bool
	tasks    map[string]bool
}

// subscribe starts a subscription from what the node listed in its hello.
func (p *publisher) subscribe(node string, h *hello) *subscription {
	s := &subscription{publisher: p, node: node, wake: newWakeup(), cursors: map[tableID]*cursor{}}
	s.own, s.digests = decodeChecksums(h)
	s.markTasks(nil)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.subscriptions[node] = append(p.subscriptions[node], s)
	return s
}

func (s *subscription) close() {
	p := s.publisher
	p.mu.Lock()
	defer p.mu.Unlock()
	for id := range s.cursors {
		p.releaseLocked(id, s)
	}
	p.subscriptions[s.node] = slices.DeleteFunc(p.subscriptions[s.node], func(o *subscription) bool { return o == s })
	if len(p.subscriptions[s.node]) == 0 {
		delete(p.subscriptions, s.node)
	}
}

// markTasks notes that the node's topics and these tasks may have changed; nil
// stands for all tasks.
func (s *subscription) markTasks(ids []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dirty.topics = true
	s.dirty.allTasks = s.dirty.allTasks || ids == nil
	if s.dirty.tasks == nil {
		s.dirty.tasks = map[string]bool{}
	}
	for _, id := range ids {
		s.dirty.tasks[id] = true
	}
	s.wake.signal()
}

// next returns what the node lacks, and an index of the state that this
// includes. It reads the feeds after the tasks, so a task never arrives before
// the networks, names and ports that it needs.
func (s *subscription) next() (batch, uint64, error) {
	p, b := s.publisher, batch{}
	index := p.index.Load()
	s.mu.Lock()
	d := s.dirty
	s.dirty = dirty{}
	s.mu.Unlock()
	if d.allTasks || len(d.tasks) > 0 {
		if err := s.own.update(b, p.core.Assignments(s.node), d, p.specs); err != nil {
			return nil, 0, err
		}
	}
	if d.allTasks || len(b) > 0 {
		if err := p.catchUp(); err != nil {
			return nil, 0, err
		}
	}
	var topics []string
	if d.topics {
		topics = p.core.Topics(s.node)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for id, c := range s.cursors {
		b.add(id, c.next())
	}
	if d.topics {
		return b, index, s.setTopicsLocked(b, topics)
	}
	return b, index, nil
}

// setTopicsLocked makes the node a reader of the cluster table and of exactly
// these directories, and adds the resulting deltas to b. The publisher's mutex is held.
func (s *subscription) setTopicsLocked(b batch, topics []string) error {
	want := map[tableID]bool{clusterTable: true}
	for _, topic := range topics {
		want[directoryTable(topic)] = true
	}
	for id := range s.digests {
		b.add(id, delta{drop: !want[id]})
	}
	for id := range s.cursors {
		if !want[id] {
			s.publisher.releaseLocked(id, s)
			delete(s.cursors, id)
			b.add(id, delta{drop: true})
		}
	}
	for id := range want {
		if s.cursors[id] != nil {
			continue
		}
		f, err := s.publisher.ensureFeedLocked(id)
		if err != nil {
			return err
		}
		c := &cursor{feed: f, buckets: max(len(s.digests[id]), bucketsFor(id, 0))}
		f.readers[s], s.cursors[id] = true, c
		b.add(id, c.seek(s.digests[id]))
	}
	s.digests = nil
	return nil
}
