package desired

import (
	"maps"
	"slices"
	"testing"

	"github.com/dhow-project/dhow/stack"
)

func TestTheFileLoaderKnowsTheSameOptions(t *testing.T) {
	if got, want := stack.NetworkOptions, slices.Sorted(maps.Keys(networkOptions)); !slices.Equal(got, want) {
		t.Errorf("stack.NetworkOptions:\n%q\nhonoured:\n%q", got, want)
	}
}
