package worker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dhow-project/dhow/runtime/build/classic"
)

// The kernel of tests/dockercli has cgroup v1; here files stand for v2.
func TestLimitsOfCgroup2(t *testing.T) {
	root := t.TempDir()
	if err := os.WriteFile(filepath.Join(root, "cgroup.controllers"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	group, err := ensureCgroup(root, "/x-build", classic.Limits{Memory: 100, Swap: 150, Shares: 1024, Quota: 5000, CPUs: "0-1"})
	if err != nil || !strings.HasPrefix(group, "/x-build/limit-") {
		t.Fatalf("%q, %v", group, err)
	}
	for file, want := range map[string]string{"memory.max": "100", "memory.swap.max": "50", "cpu.weight": "39", "cpu.max": "5000 100000", "cpuset.cpus": "0-1"} {
		if got, err := os.ReadFile(filepath.Join(root, group, file)); string(got) != want {
			t.Errorf("%s: %q, %v, want %q", file, got, err, want)
		}
	}
	if other, err := ensureCgroup(root, "/x-build", classic.Limits{Memory: 200}); err != nil || other == group {
		t.Errorf("other limits share %s, %v", other, err)
	}
}
