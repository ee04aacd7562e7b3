package server

import (
	"encoding/json"
	"errors"
	"net/http"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/runtime"
)

// pruning is one prune: what stands in the way of one thing never keeps it from
// the next. As Docker's, it succeeds with what it could remove; what is left
// because of an error is in a header, for those who want to tell a person.
type pruning struct {
	server *server
	left   []string
}

// maxLeft bounds the header, in texts.
const maxLeft = 20

// removed reports whether err lets the caller count the thing. One that is used
// or gone by now, or that nobody may remove, is passed over in silence.
func (p *pruning) removed(what string, err error) bool {
	switch {
	case err == nil:
		return true
	case errors.Is(err, runtime.ErrNotFound), errors.Is(err, runtime.ErrConflict), errors.Is(err, runtime.ErrForbidden):
	default:
		p.server.log.Warn("not pruned", "what", what, "error", err)
		if len(p.left) < maxLeft {
			p.left = append(p.left, wordsOf(err))
		}
	}
	return false
}

// report answers with what was removed.
func (p *pruning) report(w http.ResponseWriter, out any) error {
	if len(p.left) > 0 {
		if data, err := json.Marshal(p.left); err == nil { // plain data
			w.Header().Set(api.LeftHeader, string(data))
		}
	}
	return ok(w, out)
}
