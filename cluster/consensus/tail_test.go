package consensus

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
)

func TestALogWithASealedTailIsWritable(t *testing.T) {
	for name, c := range map[string]struct {
		cut  int64  // bytes of the sealing write that are lost
		last uint64 // entry that survives
	}{
		"killed before the rotation": {0, 4},
		"the index is torn":          {12, 3},
	} {
		t.Run(name, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			entry := func(i uint64) *raft.Log { // the fourth fills the segment
				return &raft.Log{Index: i, Data: bytes.Repeat([]byte{byte(i)}, segmentSize/4)}
			}
			dir := t.TempDir()
			with := func(use func(*store)) {
				s, err := openStore(dir, slog.New(slog.DiscardHandler))
				check(err)
				use(s)
				check(s.Close())
			}
			with(func(s *store) {
				check(s.StoreLogs([]*raft.Log{entry(1), entry(2), entry(3)}))
				check(s.DeleteRange(1, 1))
			})
			meta := filepath.Join(dir, "wal-meta.db")
			unrotated, err := os.ReadFile(meta)
			check(err)
			with(func(s *store) { check(s.StoreLog(entry(4))) })
			check(os.WriteFile(meta, unrotated, 0o600))
			segments, err := filepath.Glob(filepath.Join(dir, "*.wal"))
			check(err)
			tail, err := os.Stat(segments[0])
			check(err)
			check(os.Truncate(segments[0], tail.Size()-c.cut))

			with(func(s *store) {
				for i := c.last + 1; i <= 6; i++ {
					check(s.StoreLog(entry(i)))
				}
			})
			with(func(s *store) {
				for i := uint64(2); i <= 6; i++ {
					var got raft.Log
					check(s.GetLog(i, &got))
					if !bytes.Equal(got.Data, entry(i).Data) {
						t.Errorf("entry %d has changed", i)
					}
				}
			})
		})
	}
}
