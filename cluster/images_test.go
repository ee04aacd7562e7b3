package cluster_test

import (
	"fmt"
	"testing"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

// Images of the current definition and of kept revisions are wanted, by their
// digest whatever the name means now; those of older ones are not.
func TestImagesWanted(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	const deployments = state.KeepRevisions + 2
	id := func(i int) string { return fmt.Sprintf("sha256:%064d", i) }
	images := map[string][]string{"other": {"sha256:other", "other:latest"}}
	for i := range deployments {
		w.images.set("app:1", id(i))
		w.up(shop(svc("web", "app:1", 1)))
		images[fmt.Sprint(i)] = []string{id(i), "app:1"}
	}
	// The images of earlier versions stay wanted until the update has completed,
	// which is recorded some time after the service is ready.
	w.until("updated", func(st stack.Status) bool { return ready(st) && !service(st, "web").Update.Active() })
	got, err := w.m.ImagesWanted(t.Context(), images)
	must(t, err)
	for i := range deployments {
		want := ""
		if i >= deployments-state.KeepRevisions {
			want = "shop"
		}
		if got[fmt.Sprint(i)] != want {
			t.Errorf("deployment %d: wanted by %q, want %q", i, got[fmt.Sprint(i)], want)
		}
	}
	if got["other"] != "" || !w.m.HasStack("shop") || w.m.HasStack("none") {
		t.Errorf("wanted %v", got)
	}
}
