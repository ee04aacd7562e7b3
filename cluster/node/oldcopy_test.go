package node

import (
	"errors"
	"io"
	"testing"
)

func TestIsOldCopy(t *testing.T) {
	const remembered = 5
	for name, c := range map[string]struct {
		shown uint64
		now   *uint64
		err   error
		want  bool
	}{
		"current":          {shown: 5},
		"put back":         {shown: 4, now: new(uint64(4)), want: true},
		"raised meanwhile": {shown: 4, now: new(uint64(5))},
		"no longer alone":  {shown: 4},
		"does not answer":  {shown: 4, err: io.EOF},
	} {
		got, err := isOldCopy(c.shown, remembered, func() (*uint64, error) { return c.now, c.err })
		if got != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
	}
}
