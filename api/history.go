package api

import (
	"time"

	"github.com/dhow-project/dhow/stack"
)

// Revision is what was applied to a stack at one time, and what became of it.
type Revision = stack.Revision

// RollbackRequest is the body of POST /dhow/v1/stacks/{name}/rollback. The
// answer is an ApplyResponse.
type RollbackRequest struct {
	To     uint64         `json:"to"` // revision
	DryRun bool           `json:"dryRun,omitempty"`
	Grace  *time.Duration `json:"grace,omitempty"` // nanoseconds between stop signal and kill; absent: the services' own
	Node   string         `json:"node,omitempty"`  // as of ApplyRequest
}
