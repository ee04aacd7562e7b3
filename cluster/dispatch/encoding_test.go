package dispatch

import (
	"testing"

	"github.com/dhow-project/dhow/stack"
)

// sampleBatch uses every field of an update. Each table gets one record,
// because the order of several is not defined.
func sampleBatch(t *testing.T) batch {
	shared := func(key string, value any) table {
		r, err := newRecord(key, value)
		must(t, err)
		return table{key: r}
	}
	cleared := make([]bool, maxBuckets)
	cleared[7] = true
	config := &spec{Ref: "con1", Kind: configSpec, Value: []byte("open")}
	value := &taskValue{
		Sum: 5, Task: stack.Task{ID: "t1"}, Service: "ser1", Stack: "sta1", Hash: "h", Auth: &stack.RegistryAuth{Username: "user"},
		Secrets: map[string]string{"key": "sec1"}, Configs: map[string]string{"conf": "con1"},
	}
	return batch{
		clusterTable:          {cleared: cleared, deleted: []string{"node/old"}, put: shared("node/n", Node{ID: "n"})},
		directoryTable("net"): {cleared: []bool{false, true}, deleted: []string{stack.EndpointKey("t0")}, put: shared(stack.EndpointKey("t1"), stack.Endpoint{ID: "t1"})},
		directoryTable("old"): {drop: true},
		specsTable:            {deleted: []string{"con0"}, put: table{"con1": {value: config}}},
		tasksTable:            {deleted: []string{"t0"}, put: table{"t1": {sum: 5, value: value}}},
	}
}

// Release e806ba3 decodes both files without an unknown field and applies them
// with the same result. Do not regenerate them.
func TestAReleasedNodeUnderstandsTheLeader(t *testing.T) {
	for file, limit := range map[string]int{"batch.json": partSize, "batch-split.json": 1} {
		checkEqual(t, released[any](t, file), viaJSON[any](t, sampleBatch(t).encode(9, limit)))
	}
}
