package rollout

import (
	"errors"

	"github.com/dhow-project/dhow/api"
)

// RollbackTarget is the revision that a rollback restores by default.
type RollbackTarget struct {
	Revision uint64
	Forward  bool           // nothing older completed, so Revision is one that a rollback abandoned
	Skipped  []api.Revision // older revisions that never came up; also set with an error
}

// ChooseRollback returns the last completed revision older than the current one,
// which may itself restore an older revision. revs is a stack's history, newest first.
func ChooseRollback(revs []api.Revision) (RollbackTarget, error) {
	if len(revs) == 0 {
		return RollbackTarget{}, errors.New("its history has no revision to go back to")
	}
	current := origin(revs, revs[0].Number)
	var skipped []api.Revision
	for _, r := range revs[1:] {
		switch {
		case r.Number >= current:
		case r.Result == "completed":
			return RollbackTarget{Revision: r.Number, Skipped: skipped}, nil
		default:
			skipped = append(skipped, r)
		}
	}
	for _, r := range revs[1:] {
		if r.Number > current && r.Result == "completed" && origin(revs, r.Number) != current {
			return RollbackTarget{Revision: r.Number, Forward: true, Skipped: skipped}, nil
		}
	}
	return RollbackTarget{Skipped: skipped}, errors.New("its history has no earlier revision that ran")
}

// origin follows a chain of rollbacks to the revision that was first applied.
func origin(revs []api.Revision, number uint64) uint64 {
	for _, r := range revs { // the newest first: each refers to an older one
		if r.Number == number && r.Back != 0 {
			number = r.Back
		}
	}
	return number
}
