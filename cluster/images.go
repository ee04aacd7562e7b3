package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/view"
	"github.com/dhow-project/dhow/stack"
)

// ImagesWanted reports which images a kept service version or revision uses. images
// maps the caller's IDs to all digests and names of an image. The result maps the IDs
// of used images to the first such stack by name.
func (m *Manager) ImagesWanted(ctx context.Context, images map[string][]string) (map[string]string, error) {
	if err := m.Verify(ctx); err != nil { // an older state may lack the revision that needs an image
		return nil, fmt.Errorf("images that stacks want: %w", err)
	}
	keys := map[string]string{} // the first stack that has it
	err := m.images.each(m.store.Snapshot(), func(i StackImage) {
		for _, k := range i.Keys() {
			if first := keys[k]; first == "" || i.Stack < first {
				keys[k] = i.Stack
			}
		}
	})
	if err != nil {
		return nil, fmt.Errorf("images that stacks want: %w", err)
	}
	wanted := map[string]string{}
	for id, names := range images {
		for _, n := range names {
			if s := keys[imageKey(n)]; s != "" && (wanted[id] == "" || s < wanted[id]) {
				wanted[id] = s
			}
		}
	}
	return wanted, nil
}

// HasStack reports whether a stack exists.
func (m *Manager) HasStack(name string) bool {
	s := m.store.Snapshot().Stack(name)
	return s != nil && !s.Removing
}

// StackImage is an image that a stack uses.
type StackImage struct {
	Stack    string `json:"stack"`
	Image    string `json:"image"` // as the file names it
	Digest   string `json:"digest,omitempty"`
	ImageID  string `json:"imageID,omitempty"`
	Platform string `json:"platform,omitempty"`
}

func imageOf(stackName string, c stack.ContainerSpec) StackImage {
	return StackImage{stackName, c.Image, c.Digest, c.ImageID, c.Platform}
}

// Keys returns the pinned digests of the image, or its name if it is not pinned.
func (i StackImage) Keys() (keys []string) {
	for _, d := range []string{i.Digest, i.ImageID} {
		if d != "" {
			keys = append(keys, d)
		}
	}
	if keys == nil && i.Image != "" {
		keys = append(keys, imageKey(i.Image))
	}
	return keys
}

// StackImages returns the images of a stack's current services.
func (m *Manager) StackImages(stackName string) (out []StackImage) {
	for _, sv := range m.store.Snapshot().Services(stackName) {
		if !sv.Removing {
			out = append(out, imageOf(stackName, sv.Spec.Container))
		}
	}
	return out
}

// RunningOn returns the nodes on which the stack's tasks run the image.
func (m *Manager) RunningOn(i StackImage) (nodes []string) {
	for _, t := range m.store.Snapshot().Tasks(i.Stack) {
		if t.Status.State == stack.TaskRunning && t.Status.ImageID != "" && t.Status.ImageID == i.ImageID {
			nodes = append(nodes, t.Node)
		}
	}
	return nodes
}

// KeptImages returns the images of all stacks and of their kept revisions.
func (m *Manager) KeptImages() (out []StackImage, err error) {
	seen := map[StackImage]bool{}
	err = m.images.each(m.store.Snapshot(), func(i StackImage) {
		if !seen[i] {
			seen[i] = true
			out = append(out, i)
		}
	})
	return out, err
}

// imageKey normalizes a reference: docker.io/library/redis:latest becomes "redis", and
// a reference with a digest becomes the digest.
func imageKey(ref string) string {
	if _, digest, ok := strings.Cut(ref, "@"); ok {
		return digest
	}
	ref = strings.TrimPrefix(strings.TrimPrefix(strings.TrimPrefix(ref, "index."), "docker.io/"), "library/")
	return strings.TrimSuffix(ref, ":latest")
}

// revisionImages caches the images of revisions, which are immutable and stored
// compressed.
type revisionImages struct {
	mu   sync.Mutex
	seen map[revisionID][]StackImage // guarded by mu
}

type revisionID struct {
	stack  string
	number uint64
	time   int64 // a stack that was taken down begins with 1 again
}

// each calls f for the images of all stacks, in order. It may repeat an image.
func (r *revisionImages) each(snap *state.Snapshot, f func(StackImage)) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	seen := map[revisionID][]StackImage{}
	for _, s := range snap.Stacks() {
		for _, sv := range snap.Services(s.Name) {
			f(imageOf(s.Name, sv.Spec.Container))
			if !settled(sv.Update) { // earlier versions still run, or a rollback may restore them
				for _, v := range sv.History {
					f(imageOf(s.Name, v.Spec.Container))
				}
			}
		}
		for _, rev := range snap.Revisions(s.Name) {
			id := revisionID{rev.Stack, rev.Number, rev.Time}
			list, known := r.seen[id]
			if !known {
				def, err := view.Unpack(rev.Definition)
				if err != nil {
					return fmt.Errorf("revision %d of stack %s: %w", rev.Number, rev.Stack, err)
				}
				for _, name := range def.ServiceNames() {
					list = append(list, imageOf(s.Name, def.Services[name].Container))
				}
			}
			seen[id] = list
			for _, i := range list {
				f(i)
			}
		}
	}
	r.seen = seen
	return nil
}

// settled reports whether no update of a service is under way.
func settled(u *stack.UpdateStatus) bool {
	return u == nil || u.State == stack.UpdateCompleted || u.State == stack.RollbackCompleted
}
