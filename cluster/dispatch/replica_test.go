package dispatch

import (
	"testing"
	"time"

	"github.com/dhow-project/dhow/stack"
)

// A node that runs from its cache reports as soon as it has a session, so the
// leader may have read the first batch before it stored the report.
func TestTheFirstBatchKeepsANewerStatus(t *testing.T) {
	r := NewClient(ClientConfig{Node: "n", Cluster: "c1", Cache: "testdata/cache.json"}).replica
	older := stack.TaskStatus{State: stack.TaskRunning, Time: time.Unix(1, 0).UTC()}
	newer := stack.TaskStatus{State: stack.TaskFailed, Time: time.Unix(2, 0).UTC()}
	core := sampleCore()
	core.tasks["n"][0].Task.Status, core.tasks["n"][1].Task.Status = older, newer
	r.setStatuses([]stack.TaskReport{{Task: "t1", Status: newer}, {Task: "t2", Status: older}})
	newLink(t, core, r).sync()
	checkEqual(t, newer, r.assignments[0].Task.Status)
	checkEqual(t, newer, r.assignments[1].Task.Status)
}
