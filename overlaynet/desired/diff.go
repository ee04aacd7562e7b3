package desired

import (
	"iter"
	"slices"
	"strings"
)

// An Item is an element of a list that is sorted by key.
type Item[T any] interface {
	comparable
	key() string
	equal(T) bool
}

// Diff yields the old and the new item for every key at which two sorted lists
// differ. An item that a list lacks is nil.
func Diff[T Item[T]](old, now []T) iter.Seq2[T, T] {
	return func(yield func(T, T) bool) {
		if sameSlice(old, now) {
			return
		}
		var none T
		for i, j, more := 0, 0, true; more && (i < len(old) || j < len(now)); {
			switch {
			case i < len(old) && j < len(now) && (old[i] == now[j] || old[i].equal(now[j])):
				i, j = i+1, j+1
			case j == len(now) || i < len(old) && old[i].key() < now[j].key():
				more = yield(old[i], none)
				i++
			case i == len(old) || old[i].key() > now[j].key():
				more = yield(none, now[j])
				j++
			default:
				more = yield(old[i], now[j])
				i, j = i+1, j+1
			}
		}
	}
}

// sameSlice reports whether a and b are the same memory.
func sameSlice[T any](a, b []T) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}

func equalItems[T Item[T]](a, b []T) bool {
	return sameSlice(a, b) || slices.EqualFunc(a, b, func(x, y T) bool { return x == y || x.equal(y) })
}

// sortItems takes linear time for a list that is sorted already.
func sortItems[T Item[T]](list []T) {
	slices.SortFunc(list, func(a, b T) int { return strings.Compare(a.key(), b.key()) })
}

// find returns the item with this key, or nil.
func find[T Item[T]](list []T, key string) (item T) {
	if i, ok := slices.BinarySearchFunc(list, key, func(x T, key string) int { return strings.Compare(x.key(), key) }); ok {
		return list[i]
	}
	return item
}
