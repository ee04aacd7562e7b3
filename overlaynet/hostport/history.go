package hostport

import "slices"

// A claim is a request that was granted.
type claim struct {
	Request
	port uint16 // on the host
}

// history remembers the ports that were chosen for stopped sandboxes. A container
// that starts again gets the same ports if they are still free.
type history struct {
	claims map[string][]claim // by sandbox ID
	order  []string           // oldest first
}

// maxHistory bounds the number of sandboxes, since a removed container looks the
// same as a stopped one.
const maxHistory = 1024

func (h *history) add(id string, c claim) {
	if _, ok := h.claims[id]; !ok {
		h.order = append(h.order, id)
	}
	h.claims[id] = append(h.claims[id], c)
	if len(h.order) > maxHistory {
		delete(h.claims, h.order[0])
		h.order = h.order[1:]
	}
}

// take removes and returns the host port that the request had.
func (h *history) take(id string, r Request) (uint16, bool) {
	for i, c := range h.claims[id] {
		if c.protocol == r.protocol && c.target == r.target && r.accepts(c.port) {
			h.claims[id] = slices.Delete(h.claims[id], i, i+1)
			return c.port, true
		}
	}
	return 0, false
}
