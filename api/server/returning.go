package server

import (
	"sync"

	"github.com/dhow-project/dhow/runtime"
)

// returning are containers whose restart was asked for and is under way. Between
// their end and their start clients read "restarting", where the engine knows
// them as exited: docker compose, which follows a stack, would take it for over.
type returning struct {
	mu  sync.Mutex
	ids map[string]int // restarts under way; guarded by mu
}

// begin counts a restart, until the returned function is called.
func (r *returning) begin(id string) func() {
	r.add(id, 1)
	return func() { r.add(id, -1) }
}

func (r *returning) add(id string, n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ids == nil {
		r.ids = map[string]int{}
	}
	r.ids[id] += n
	if r.ids[id] == 0 {
		delete(r.ids, id)
	}
}

// look corrects the state of a container that will be back.
func (r *returning) look(c *runtime.Container) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ids[c.ID] > 0 && c.State.Status == runtime.Exited {
		c.State.Status = runtime.Restarting
	}
}
