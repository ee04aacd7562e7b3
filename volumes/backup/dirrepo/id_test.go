package dirrepo

import (
	"testing"
	"time"
)

func TestTheLastBackupSortsLastWhateverTheClockSays(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	ids := []string{"notes", newID(now)}
	for _, at := range []time.Time{now, now.AddDate(1, 0, 0), now, time.Unix(0, 0)} {
		id := nextID(ids, at)
		if checkID(id) != nil || id <= ids[len(ids)-1] {
			t.Fatalf("%s after %v", id, ids)
		}
		ids = append(ids, id)
	}
}
