package netlab

import (
	"os"
	"path/filepath"

	"github.com/dhow-project/dhow/internal/marker"
	"github.com/dhow-project/dhow/internal/wallclock"
)

// MarkerDir stands in for the host's /etc/dhow/markers, because all hosts share the real /etc.
func (h *Host) MarkerDir() string { return filepath.Join(filepath.Dir(h.LogFile), "markers") }

// environ returns the environment of a program on the host.
func (h *Host) environ() []string {
	if h.LogFile == "" { // a client has no clock of its own
		return os.Environ()
	}
	return append(os.Environ(), wallclock.Variable+"="+h.clockFile(), marker.Variable+"="+h.MarkerDir())
}
