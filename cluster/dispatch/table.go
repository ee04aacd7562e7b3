package dispatch

import (
	"cmp"
	"maps"
	"slices"
)

// record is the unit of replication. Its value is immutable, so tables and
// goroutines share it freely. The table determines the value's type: *taskValue
// for tasks, *spec for specs, and otherwise what decodeValue returns for the key.
type record struct {
	sum     uint64 // checksum of value; the leader computes it, nodes only quote it
	value   any
	encoded *wireRecord // in the tables that many nodes read, where it is encoded once for all
}

// table is a set of records by key. The leader computes deltas from its copy,
// and a node applies them to its own.
type table map[string]record

// tableID names one of a node's tables.
type tableID struct {
	kind  tableKind
	topic string // of a directory
}

// tableKind orders the tables in an update: a task follows what it refers to.
type tableKind int

const (
	clusterKind tableKind = iota
	directoryKind
	specsKind
	tasksKind
)

var (
	clusterTable = tableID{kind: clusterKind}
	specsTable   = tableID{kind: specsKind}
	tasksTable   = tableID{kind: tasksKind}
)

func directoryTable(topic string) tableID { return tableID{directoryKind, topic} }

func (id tableID) compare(other tableID) int {
	return cmp.Or(cmp.Compare(id.kind, other.kind), cmp.Compare(id.topic, other.topic))
}

// delta changes one table. Its fields take effect in this order.
type delta struct {
	drop    bool   // the node no longer needs the table
	cleared []bool // by bucket: remove all its records
	deleted []string
	put     table
}

func (d delta) empty() bool { return !d.drop && len(d.cleared)+len(d.deleted)+len(d.put) == 0 }

func (d *delta) set(key string, r record) {
	if d.put == nil {
		d.put = table{}
	}
	d.put[key] = r
}

// batch is a set of deltas that a node applies atomically.
type batch map[tableID]delta

func (b batch) add(id tableID, d delta) {
	if !d.empty() {
		b[id] = d
	}
}

// diff returns the delta that turns t into want. If scope is not nil, want
// covers only those keys, and the other records of t stay.
func (t table) diff(want table, scope []string) delta {
	var d delta
	for key, r := range want {
		if old, ok := t[key]; !ok || old.sum != r.sum {
			d.set(key, r)
		}
	}
	keys := slices.Values(scope)
	if scope == nil {
		keys = maps.Keys(t)
	}
	for key := range keys {
		if !want.has(key) && t.has(key) {
			d.deleted = append(d.deleted, key)
		}
	}
	return d
}

func (t table) has(key string) bool {
	_, ok := t[key]
	return ok
}

// apply changes t and returns the affected keys, sorted.
func (t table) apply(d delta) []string {
	keys := slices.Clone(d.deleted)
	if n := len(d.cleared); n > 0 {
		for key := range t {
			if d.cleared[bucketOf(key, n)] {
				keys = append(keys, key)
			}
		}
	}
	for _, key := range keys {
		delete(t, key)
	}
	maps.Copy(t, d.put)
	keys = slices.AppendSeq(keys, maps.Keys(d.put))
	slices.Sort(keys)
	return slices.Compact(keys)
}

// digest summarises a table that is too large to list in a hello. Keys are
// hashed into buckets, and each bucket has one checksum.
type digest []uint64

// maxBuckets is the length of the longest digest, and of the cluster table's.
const maxBuckets = 256

func (t table) digest(buckets int) digest {
	out := make(digest, buckets)
	for key, r := range t {
		out[bucketOf(key, buckets)] ^= mix(key, r.sum)
	}
	return out
}

// repair returns the delta that replaces the buckets in which a node's digest
// differs from t's own. A node without a digest gets all buckets.
func (t table) repair(own, node digest) delta {
	if slices.Equal(own, node) {
		return delta{}
	}
	d := delta{cleared: make([]bool, len(own))}
	for i := range own {
		d.cleared[i] = len(node) != len(own) || node[i] != own[i]
	}
	for key, r := range t {
		if d.cleared[bucketOf(key, len(own))] {
			d.set(key, r)
		}
	}
	return d
}
