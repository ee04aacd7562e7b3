package dispatch

import (
	"errors"
	"fmt"
	"maps"
	"slices"
)

// encodeChecksums describes a node's tables in its hello. If they are stale, it
// asks for every record again, but still names the tasks and directories so
// that the leader can delete them.
func encodeChecksums(h *hello, tables map[tableID]table, stale bool) {
	h.Tasks, h.Topics = map[string]uint64{}, map[string]digest{}
	for id, r := range tables[tasksTable] {
		if stale {
			r.sum = 0
		}
		h.Tasks[id] = r.sum
	}
	for id, t := range tables {
		switch {
		case stale && id.kind == directoryKind:
			h.Topics[id.topic] = nil
		case stale:
		case id.kind == directoryKind:
			h.Topics[id.topic] = t.digest(bucketsFor(id, len(t)))
		case id == clusterTable:
			h.Buckets = t.digest(bucketsFor(id, len(t)))
		case id == specsTable:
			h.Specs = slices.Collect(maps.Keys(t))
		}
	}
}

// decodeChecksums is the inverse of encodeChecksums. The records have no values.
func decodeChecksums(h *hello) (ownTables, map[tableID]digest) {
	own := ownTables{mapValues(h.Tasks, func(sum uint64) taskSummary { return taskSummary{sum: sum} }), make(table, len(h.Specs))}
	for _, ref := range h.Specs {
		own.specs[ref] = record{}
	}
	digests := map[tableID]digest{clusterTable: h.Buckets}
	for topic, d := range h.Topics {
		digests[directoryTable(topic)] = d
	}
	return own, digests
}

// bucketsFor returns the length of a table's digest. With 16 records in a
// bucket, both the digest and the repair of a bucket are short. The protocol
// fixes the length for the cluster table.
func bucketsFor(id tableID, records int) int {
	n := 1
	for n < maxBuckets && (16*n < records || id == clusterTable) {
		n *= 2
	}
	return n
}

// partSize is the approximate size of an update in bytes. A larger batch is
// split, so that heartbeats are acknowledged between its parts.
const partSize = 512 << 10

// encode returns the batch as one or more updates of about limit bytes each.
func (b batch) encode(index uint64, limit int) []*update {
	parts, used := []*update{{Index: index}}, 0
	reserve := func(size int) *update {
		if used > 0 && used+size > limit {
			parts[len(parts)-1].More = true
			parts, used = append(parts, &update{Index: index}), 0
		}
		used += size
		return parts[len(parts)-1]
	}
	const framing = 48 // bytes of JSON around a record or a table
	for _, id := range slices.SortedFunc(maps.Keys(b), tableID.compare) {
		d := b[id]
		reserve(len(id.topic)+4*len(d.cleared)+framing).begin(id, d)
		for _, key := range d.deleted {
			reserve(len(key)+3).delete(id, key)
		}
		for key, r := range d.put {
			reserve(len(key)+r.size()+framing).put(id, r)
		}
	}
	return parts
}

// size is the approximate length of the encoded value.
func (r record) size() int {
	switch v := r.value.(type) {
	case *taskValue:
		return v.size()
	case *spec:
		return v.size
	}
	return len(r.encoded.Data)
}

// begin encodes the fields of a delta that concern its whole table.
func (u *update) begin(id tableID, d delta) {
	if id.kind == directoryKind {
		u.Directories = append(u.Directories, wireDirectory{id.topic, d.drop, len(d.cleared), &wireDelta{}})
	}
	for bucket, cleared := range d.cleared {
		if cleared {
			w := u.deltaOf(id)
			w.Cleared = append(w.Cleared, bucket)
		}
	}
}

func (u *update) delete(id tableID, key string) {
	switch id {
	case tasksTable:
		u.DeletedTasks = append(u.DeletedTasks, key)
	case specsTable:
		u.DeletedSpecs = append(u.DeletedSpecs, key)
	default:
		w := u.deltaOf(id)
		w.Deleted = append(w.Deleted, key)
	}
}

func (u *update) put(id tableID, r record) {
	switch id {
	case tasksTable:
		u.Tasks = append(u.Tasks, r.value.(*taskValue))
	case specsTable:
		u.Specs = append(u.Specs, r.value.(*spec))
	default:
		w := u.deltaOf(id)
		w.Put = append(w.Put, r.encoded)
	}
}

// deltaOf returns the place in u for the cluster table or the current directory.
func (u *update) deltaOf(id tableID) *wireDelta {
	if id == clusterTable {
		if u.Cluster == nil {
			u.Cluster = &wireDelta{}
		}
		return u.Cluster
	}
	if len(u.Directories) == 0 { // it continues from the previous part
		u.begin(id, delta{})
	}
	return u.Directories[len(u.Directories)-1].Delta
}

// decodeBatch is the inverse of encode.
func decodeBatch(parts ...*update) (batch, error) {
	b := batch{}
	for _, u := range parts {
		if err := b.decode(u); err != nil {
			return nil, err
		}
	}
	return b, nil
}

func (b batch) decode(u *update) error {
	specs, tasks := b[specsTable], b[tasksTable]
	specs.deleted = append(specs.deleted, u.DeletedSpecs...)
	tasks.deleted = append(tasks.deleted, u.DeletedTasks...)
	for _, s := range u.Specs {
		if s == nil || s.Ref == "" {
			return errors.New("spec without reference")
		}
		specs.set(s.Ref, record{value: s})
	}
	for _, t := range u.Tasks {
		if t == nil || t.Task.ID == "" {
			return errors.New("task without ID")
		}
		tasks.set(t.Task.ID, record{sum: t.Sum, value: t})
	}
	b.add(specsTable, specs)
	b.add(tasksTable, tasks)
	for _, w := range u.Directories {
		if w.Drop {
			b[directoryTable(w.Topic)] = delta{drop: true}
		} else if err := b.decodeDelta(directoryTable(w.Topic), w.Delta, w.Buckets); err != nil {
			return fmt.Errorf("directory of %q: %w", w.Topic, err)
		}
	}
	if u.Cluster == nil {
		return nil
	}
	return b.decodeDelta(clusterTable, u.Cluster, maxBuckets)
}

func (b batch) decodeDelta(id tableID, w *wireDelta, buckets int) error {
	if w == nil || buckets < 0 || buckets > maxBuckets {
		return fmt.Errorf("malformed delta with %d buckets", buckets)
	}
	d := b[id]
	if len(w.Cleared) > 0 {
		d.cleared = make([]bool, buckets)
	}
	for _, bucket := range w.Cleared {
		if bucket < 0 || bucket >= buckets {
			return fmt.Errorf("bucket %d of %d", bucket, buckets)
		}
		d.cleared[bucket] = true
	}
	d.deleted = append(d.deleted, w.Deleted...)
	for _, r := range w.Put {
		if r == nil {
			return errors.New("null instead of a record")
		}
		value, err := decodeValue(r.Key, r.Data)
		if err != nil {
			return fmt.Errorf("record %q: %w", r.Key, err)
		}
		d.set(r.Key, record{r.Sum, value, r})
	}
	b[id] = d // also if it is empty: an empty directory is not an unknown one
	return nil
}
