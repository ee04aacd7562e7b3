package node

import (
	"maps"
	"testing"
)

func TestSoleHolders(t *testing.T) {
	v := inventory{self: "a"}
	v.setOwn(nodeInventory{images: []string{"app:latest", Rare("1"), Rare("2"), Rare("5"), "sha256:0"}, version: 1})
	v.set(map[string]nodeInventory{
		"b": {images: []string{"app:latest", Rare("2"), Rare("3"), "z"}, version: 2},
		"c": {images: []string{Rare("2"), Rare("4")}, version: 3},
		"d": {images: []string{"old release", "z"}, version: 4},
	})
	up := map[string]bool{"a": true, "b": true, "c": true, "d": true}
	if got, want := v.soleHolders(up), map[string]string{"1": "a", "5": "a", "3": "b", "4": "c"}; !maps.Equal(got, want) {
		t.Errorf("lonely %v, want %v", got, want)
	}
	up["b"], up["c"] = false, false // lost
	if got, want := v.soleHolders(up), map[string]string{"1": "a", "2": "a", "5": "a"}; !maps.Equal(got, want) {
		t.Errorf("lonely %v, want %v", got, want)
	}
}
