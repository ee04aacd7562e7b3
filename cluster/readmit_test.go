package cluster

import (
	"errors"
	"testing"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

func TestWhomATokenReadmits(t *testing.T) {
	const manager, worker = stack.RoleManager, stack.RoleWorker
	for name, c := range map[string]struct {
		node  *stack.Node
		token stack.Role
		want  error
	}{
		"a manager":                       {&stack.Node{Role: manager, Down: true}, manager, nil},
		"a node that was demoted":         {&stack.Node{Role: worker, Down: true}, manager, nil},
		"a manager with a worker's token": {&stack.Node{Role: manager, Down: true}, worker, runtime.ErrForbidden},
		"a removed node":                  {nil, manager, runtime.ErrForbidden},
		"a copy of a node that is up":     {&stack.Node{Role: worker}, worker, runtime.ErrUnavailable},
	} {
		if err := checkReadmission(c.node, c.token); !errors.Is(err, c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
