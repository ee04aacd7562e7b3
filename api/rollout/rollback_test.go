package rollout

import (
	"testing"

	"github.com/dhow-project/dhow/api"
)

func TestRollbackGoesToWhatRan(t *testing.T) {
	ran := func(n, back uint64) api.Revision { return api.Revision{Number: n, Back: back, Result: "completed"} }
	never := func(n uint64) api.Revision { return api.Revision{Number: n, Result: "superseded"} }
	for _, c := range []struct {
		name   string
		revs   []api.Revision // the newest first
		want   uint64         // 0: an error
		passed int
	}{
		{"nothing", nil, 0, 0},
		{"the first", []api.Revision{ran(1, 0)}, 0, 0},
		{"the one before", []api.Revision{ran(3, 0), ran(2, 0), ran(1, 0)}, 2, 0},
		{"the last one is under way", []api.Revision{{Number: 2, Result: "in progress"}, ran(1, 0)}, 1, 0},
		{"two that never came up", []api.Revision{never(4), never(3), {Number: 2, Result: "rolled back"}, ran(1, 0)}, 1, 2},
		{"again: not what it has left", []api.Revision{ran(4, 2), ran(3, 0), ran(2, 0), ran(1, 0)}, 1, 0},
		{"again: there is nothing before", []api.Revision{ran(3, 1), ran(2, 0), ran(1, 0)}, 2, 0},
		{"again: nothing before, and what was left never came up", []api.Revision{ran(3, 1), never(2), ran(1, 0)}, 0, 0},
		{"back to one that was itself brought back", []api.Revision{ran(5, 3), ran(4, 0), ran(3, 1), ran(2, 0), ran(1, 0)}, 4, 0},
		{"none ran", []api.Revision{ran(2, 0), never(1)}, 0, 1},
	} {
		target, err := ChooseRollback(c.revs)
		got, passed := target.Revision, target.Skipped
		if got != c.want || len(passed) != c.passed || (err == nil) != (c.want != 0) {
			t.Errorf("%s: %d, %d passed over, %v; want %d, %d", c.name, got, len(passed), err, c.want, c.passed)
		}
	}
}
