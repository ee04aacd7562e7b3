package daemon

import (
	"testing"
	"time"

	"github.com/dhow-project/dhow/cluster/dispatch"
	"github.com/dhow-project/dhow/volumes"
)

func TestClocksDoNotDecideWhichVolumeIsSetAside(t *testing.T) {
	restore := time.Unix(1e9, 0)
	replaced := volumes.Volume{Name: "db", Created: restore.Add(time.Hour)} // the clock was ahead
	later := volumes.Volume{Name: "db", Created: restore.Add(-time.Hour)}   // the clock was behind
	r := dispatch.Restored{Name: "db", Time: restore.UnixNano(), ID: replaced.ID()}
	if !outdated(replaced, r) || outdated(later, r) {
		t.Errorf("the replaced volume: %t, the later one: %t", outdated(replaced, r), outdated(later, r))
	}
}
