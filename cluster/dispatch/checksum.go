package dispatch

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"reflect"
	"slices"
	"time"

	"github.com/dhow-project/dhow/stack"
)

// newRecord returns a record for a feed. The checksum can be short because no
// attacker chooses the content.
func newRecord(key string, value any) (record, error) {
	data, err := json.Marshal(value)
	if err != nil {
		return record{}, fmt.Errorf("encode %s: %w", key, err)
	}
	hash := sha256.Sum256(data)
	sum := binary.BigEndian.Uint64(hash[:8])
	return record{sum, value, &wireRecord{key, sum, data}}, nil
}

// bucketOf assigns a key to a bucket of a digest. It is part of the protocol.
func bucketOf(key string, buckets int) int {
	h := fnv.New32a()
	h.Write([]byte(key))
	return int(h.Sum32() % uint32(buckets))
}

// mix is a record's contribution to its bucket. It is part of the protocol.
func mix(key string, sum uint64) uint64 {
	h := fnv.New64a()
	h.Write([]byte(key))
	x := h.Sum64() ^ (sum * 0x9e3779b97f4a7c15)
	x ^= x >> 32
	return x * 0xd6e8feb86659fd93
}

// taskSum is the checksum of a task. It is the same in every process, because a
// leader compares it with its predecessor's. It omits the status, which the node
// writes itself. Hashing its JSON takes fifteen times as long, which matters
// when ten thousand nodes reconnect at once.
func taskSum(t *taskValue) uint64 {
	status := t.Task.Status
	t.Sum, t.Task.Status = 0, stack.TaskStatus{}
	h := hasher(fnvOffset)
	v := reflect.ValueOf(t).Elem()
	for i := range v.NumField() {
		if f := v.Field(i); i < releasedTaskFields || !f.IsZero() {
			h.value(f)
		}
	}
	t.Task.Status = status
	return uint64(h)
}

// releasedTaskFields is the number of fields that taskValue had in the first release.
// Later ones count only when set, so that an upgrade does not resend every task.
const releasedTaskFields = 8

const (
	fnvOffset = 14695981039346656037
	fnvPrime  = 1099511628211
)

// hasher is FNV-1a over a value's parts.
type hasher uint64

func (h *hasher) word(x uint64) {
	*h = (*h ^ hasher(x)) * fnvPrime
	*h ^= *h >> 29
}

func (h *hasher) text(s string) {
	x := uint64(*h)
	for i := range len(s) {
		x = (x ^ uint64(s[i])) * fnvPrime
	}
	*h = hasher(x)
	h.word(uint64(len(s)))
}

var timeType = reflect.TypeFor[time.Time]()

// value hashes any type that package stack uses.
func (h *hasher) value(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		h.text(v.String())
	case reflect.Bool:
		if v.Bool() {
			h.word(1)
		} else {
			h.word(2)
		}
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		h.word(uint64(v.Int()))
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		h.word(v.Uint())
	case reflect.Pointer:
		h.word(uint64(v.Kind()))
		if !v.IsNil() {
			h.value(v.Elem())
		}
	case reflect.Slice, reflect.Array:
		h.word(uint64(v.Len()))
		for i := range v.Len() {
			h.value(v.Index(i))
		}
	case reflect.Map:
		h.entries(v)
	case reflect.Struct:
		if v.Type() == timeType {
			h.word(uint64(v.Interface().(time.Time).UnixNano()))
			return
		}
		for i := range v.NumField() {
			h.value(v.Field(i))
		}
	default:
		h.text(fmt.Sprint(v)) // only floats remain
	}
}

// entries hashes a map independently of its iteration order.
func (h *hasher) entries(v reflect.Value) {
	if v.IsNil() {
		h.word(uint64(reflect.Map))
		return
	}
	h.word(uint64(v.Len()))
	if v.Len() == 0 {
		return
	}
	parts := make([]uint64, 0, v.Len())
	for it := v.MapRange(); it.Next(); {
		one := hasher(fnvOffset)
		one.value(it.Key())
		one.value(it.Value())
		parts = append(parts, uint64(one))
	}
	slices.Sort(parts)
	for _, p := range parts {
		h.word(p)
	}
}
