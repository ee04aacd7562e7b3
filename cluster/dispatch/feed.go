package dispatch

import (
	"reflect"
	"slices"
)

// feed is a table that many nodes read, with a log of its recent changes. The
// leader keeps one copy of the table and a cursor for each reader.
type feed struct {
	records table
	version int      // number of changes so far
	log     []string // keys of the latest changes, oldest first
	digest  digest   // cached, because all nodes ask for it after an election
	readers map[*subscription]bool
}

// minLog is the number of changes that even a small feed remembers.
const minLog = 64

// update stores want, scoped as in table.diff, and wakes the readers if that
// changes anything.
func (f *feed) update(want table, scope []string) error {
	for key, r := range want {
		if old := f.records[key]; reflect.DeepEqual(old.value, r.value) {
			want[key] = old // comparing is cheaper than encoding
			continue
		}
		var err error
		if want[key], err = newRecord(key, r.value); err != nil {
			return err
		}
	}
	changed := f.records.apply(f.records.diff(want, scope))
	if len(changed) == 0 {
		return nil
	}
	// For a reader that is further behind, the whole table is the shorter delta.
	if keep := max(len(f.records), minLog); len(f.log) > 2*keep {
		f.log = slices.Clone(f.log[len(f.log)-keep:])
	}
	f.log = append(f.log, changed...)
	f.version += len(changed)
	f.digest = nil
	for s := range f.readers {
		s.wake.signal()
	}
	return nil
}

// cursor is a reader's position in a feed.
type cursor struct {
	feed    *feed
	version int
	buckets int // that the node's copy is divided into
}

// seek moves to the end of the feed and returns what a node with the given digest lacks.
func (c *cursor) seek(node digest) delta {
	f := c.feed
	c.version = f.version
	if len(f.digest) != c.buckets {
		f.digest = f.records.digest(c.buckets)
	}
	return f.records.repair(f.digest, node)
}

// next moves to the end of the feed and returns the changes on the way.
func (c *cursor) next() delta {
	f := c.feed
	behind := f.version - c.version
	if behind > len(f.log) {
		return c.seek(nil)
	}
	c.version = f.version
	var d delta
	for _, key := range f.log[len(f.log)-behind:] {
		if r, ok := f.records[key]; ok {
			d.set(key, r)
		} else {
			d.deleted = append(d.deleted, key)
		}
	}
	return d
}
