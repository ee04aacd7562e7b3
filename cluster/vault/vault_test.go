package vault

import (
	"errors"
	"log/slog"
	"testing"

	"github.com/dhow-project/dhow/cluster/seal"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

// Contents that an older release stored unencrypted are sealed and stay readable.
func TestContentsInClearAreSealed(t *testing.T) {
	ring, err := seal.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	vt, store := New(ring, slog.New(slog.DiscardHandler)), state.New()
	apply := func(changes []state.Change) error {
		return store.Apply(store.Snapshot().Index()+1, state.Command{Changes: changes})
	}
	spec := stack.Secret{Name: "shop_key", Key: "key", Data: []byte("in clear")}
	err = apply([]state.Change{
		{Cluster: &state.Cluster{ID: "c"}},
		{Stack: &state.Stack{Name: "shop", Spec: stack.Stack{Name: "shop", Secrets: map[string]stack.Secret{"key": {Name: "shop_key", Key: "key"}}}}},
		{Secret: &state.Secret{Name: "shop_key", Stack: "shop", Spec: spec}},
		{Config: &state.Config{Name: "shop_empty", Stack: "shop", Spec: stack.Config{Name: "shop_empty", Key: "empty"}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	same := func(when string) {
		t.Helper()
		if data, ok := vt.Content(store.Snapshot(), Secret, "shop_key", ""); !ok || string(data) != "in clear" {
			t.Errorf("%s: %q, %v", when, data, ok)
		}
		if data, ok := vt.Content(store.Snapshot(), Config, "shop_empty", ""); !ok || len(data) != 0 {
			t.Errorf("%s: %q, %v", when, data, ok)
		}
	}
	same("before")
	for range 2 {
		changes, err := vt.SealPlaintext(store.Snapshot())
		if err := errors.Join(err, apply(changes)); err != nil {
			t.Fatal(err)
		}
		same("after")
	}
	rec := store.Snapshot().Secret("shop_key")
	if rec.Spec.Data != nil || len(rec.Versions) != 1 || rec.Spec.Sum == "" || len(store.Snapshot().Config("shop_empty").Versions) != 1 {
		t.Errorf("%+v", rec)
	}
	key, _, err := vt.ensureSumKey(store.Snapshot())
	if err != nil || key.sum(Secret, "shop_key", []byte("in clear")) != rec.Spec.Sum || key.sum(Config, "shop_key", []byte("in clear")) == rec.Spec.Sum {
		t.Errorf("the sum is of other things: %v", err)
	}
}
