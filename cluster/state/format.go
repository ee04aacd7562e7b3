package state

import "fmt"

// Format is the highest level of records and commands that this program knows;
// 1 is that of programs that say none. It grows when a record or command gets a
// field, a table or a meaning that a program of the level before would drop:
// decoding is lenient, so an older manager would store less than the others,
// and nobody would notice before it leads.
const Format = 3

// Format is the level that all managers know: only what it has may be written.
// It never becomes less, so that what was written is understood by whoever may
// become a manager.
func (s *Snapshot) Format() int { return s.tables.format() }

func (t *tables) format() int {
	if t.cluster == nil {
		return 1
	}
	return max(t.cluster.Format, 1)
}

// Known is an error when the state has records that this program would drop.
func (s *Snapshot) Known() error { return s.tables.known() }

func (t *tables) known() error {
	if f := t.format(); f > Format {
		return fmt.Errorf("this state was written by a newer dhow: it has format %d, this program knows %d; install the newer one again", f, Format)
	}
	return nil
}
