package worker

import (
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/dhow-project/dhow/runtime/build/classic"
)

// ensureCgroup returns a cgroup below parent with the given limits. Builds with
// equal limits share it, because its name is part of a step's cache key. It is
// removed when the builder exits.
func ensureCgroup(root, parent string, l classic.Limits) (string, error) {
	h := fnv.New32a()
	fmt.Fprint(h, l)
	group := filepath.Join("/", parent, fmt.Sprintf("limit-%08x", h.Sum32()))
	set := setCgroupV1
	if _, err := os.Stat(filepath.Join(root, "cgroup.controllers")); err == nil {
		set = setCgroupV2
	}
	if err := set(root, group, l); err != nil {
		return "", fmt.Errorf("limits of the build: %w", err)
	}
	return group, nil
}

// cgroupValue is the content for one cgroup file. "" leaves the file unchanged.
type cgroupValue struct{ file, text string }

func number(n int64) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatInt(n, 10)
}

// setCgroupV1 is for cgroup v1, with a hierarchy for each controller.
func setCgroupV1(root, group string, l classic.Limits) error {
	for controller, values := range map[string][]cgroupValue{
		"memory": {{"memory.limit_in_bytes", number(l.Memory)}, {"memory.memsw.limit_in_bytes", number(l.Swap)}},
		"cpu":    {{"cpu.shares", number(l.Shares)}, {"cpu.cfs_period_us", number(l.Period)}, {"cpu.cfs_quota_us", number(l.Quota)}},
	} {
		if err := write(filepath.Join(root, controller, group), values); err != nil {
			return err
		}
	}
	if l.CPUs == "" && l.Nodes == "" {
		return nil
	}
	// A new group has no CPUs: each takes those of the one above it.
	above := filepath.Join(root, "cpuset")
	for part := range strings.SplitSeq(strings.Trim(group, "/"), "/") {
		dir := filepath.Join(above, part)
		var values []cgroupValue
		for _, file := range []string{"cpuset.cpus", "cpuset.mems"} {
			text, err := os.ReadFile(filepath.Join(above, file))
			if err != nil {
				return err
			}
			if own, err := os.ReadFile(filepath.Join(dir, file)); err != nil || strings.TrimSpace(string(own)) == "" {
				values = append(values, cgroupValue{file, strings.TrimSpace(string(text))})
			}
		}
		if err := write(dir, values); err != nil {
			return err
		}
		above = dir
	}
	return write(above, []cgroupValue{{"cpuset.cpus", l.CPUs}, {"cpuset.mems", l.Nodes}})
}

// setCgroupV2 applies the limits. Every ancestor must enable the controllers first.
func setCgroupV2(root, group string, l classic.Limits) error {
	above := root
	for part := range strings.SplitSeq(strings.Trim(group, "/"), "/") {
		for _, controller := range []string{"+memory", "+cpu", "+cpuset"} {
			_ = os.WriteFile(filepath.Join(above, "cgroup.subtree_control"), []byte(controller), 0o644) // one that is missing fails below, if it is needed
		}
		above = filepath.Join(above, part)
		if err := os.MkdirAll(above, 0o755); err != nil {
			return err
		}
	}
	values := []cgroupValue{{"memory.max", number(l.Memory)}, {"cpuset.cpus", l.CPUs}, {"cpuset.mems", l.Nodes}}
	switch {
	case l.Swap < 0:
		values = append(values, cgroupValue{"memory.swap.max", "max"})
	case l.Swap > 0:
		values = append(values, cgroupValue{"memory.swap.max", strconv.FormatInt(l.Swap-l.Memory, 10)})
	}
	if l.Shares > 0 { // 2 to 262144 become 1 to 10000, as the OCI runtimes have it
		values = append(values, cgroupValue{"cpu.weight", strconv.FormatInt(1+(min(max(l.Shares, 2), 262144)-2)*9999/262142, 10)})
	}
	if l.Quota > 0 {
		period := l.Period
		if period == 0 {
			period = 100000
		}
		values = append(values, cgroupValue{"cpu.max", fmt.Sprint(l.Quota, period)})
	}
	return write(above, values)
}

func write(dir string, values []cgroupValue) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, v := range values {
		if v.text == "" {
			continue
		}
		err := os.WriteFile(filepath.Join(dir, v.file), []byte(v.text), 0o644)
		if errors.Is(err, fs.ErrNotExist) && strings.Contains(v.file, "sw") {
			continue // this kernel does not count swap, as Docker passes over it too
		}
		if err != nil {
			return err
		}
	}
	return nil
}
