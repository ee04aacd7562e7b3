package netlab

import (
	"os"
	"path/filepath"
	"time"

	"github.com/dhow-project/dhow/internal/wallclock"
)

// SetClock sets the host's clock to the real time plus offset. The daemon, its shims
// and dhow commands on the host see the jump at once; containers do not. The host may
// be on or off, and the setting survives restarts.
func (h *Host) SetClock(offset time.Duration) {
	h.t.Helper()
	shared, err := wallclock.MapOffset(h.clockFile())
	if err != nil {
		h.t.Fatalf("set the clock of %s: %v", h.Name, err)
	}
	shared.Store(int64(offset))
}

// clockFile is outside the data and run directories, like a hardware clock.
func (h *Host) clockFile() string { return filepath.Join(filepath.Dir(h.LogFile), "clock") }

// installClock gives the host a clock that shows the real time.
func (h *Host) installClock() {
	h.t.Helper()
	if err := os.WriteFile(h.clockFile(), make([]byte, 8), 0o600); err != nil {
		h.t.Fatal(err)
	}
}
