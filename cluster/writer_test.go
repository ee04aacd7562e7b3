package cluster

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/dhow-project/dhow/cluster/vault"
	"github.com/dhow-project/dhow/stack"
)

func TestLockErrorsNameTheFile(t *testing.T) {
	m := &Manager{write: &writer{}} // its lock is never free
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for prefix, err := range map[string]error{
		"secret key: ":  m.CreateFile(ctx, vault.Secret, stack.Secret{Name: "key"}),
		"config site: ": m.RemoveFile(ctx, vault.Config, "site"),
	} {
		if !errors.Is(err, context.Canceled) || !strings.HasPrefix(err.Error(), prefix) {
			t.Errorf("got %v, want the prefix %q", err, prefix)
		}
	}
}
