package deploy

import (
	"cmp"
	"maps"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/vault"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/plan"
)

// resolved is a request that no longer depends on what a name means: the images of
// its Stack are pinned, and its secrets and configs have sums.
type resolved struct {
	Request
	storedLogins vault.Logins   // from earlier deployments
	newSumKey    []state.Change // stores the key of the sums, if this request created it
	notes        []plan.Step    // about images that could not be pinned
	rollbackTo   uint64         // the revision that this restores; 0: none
}

// resolve binds the images, contents and credentials of a request to a snapshot.
func (d *Deployer) resolve(snap *state.Snapshot, req Request, images foundImages) (r resolved, err error) {
	r = resolved{Request: req, notes: images.notes}
	r.Stack = withPins(r.Stack, images.pins, snap)
	if r.Stack, r.newSumKey, err = d.cfg.Vault.WithSums(snap, r.Stack); err != nil {
		return resolved{}, err
	}
	r.storedLogins = d.storedLogins(snap, r.Stack.Name)
	return r, nil
}

// withPins pins the image of each service, so that all its tasks run the same bytes
// and a newer image of the same name counts as a change. A service that already
// runs that image keeps its stored pin, even an empty one, and is not recreated.
func withPins(s stack.Stack, pins map[string]stack.Pin, snap *state.Snapshot) stack.Stack {
	s.Services = maps.Clone(s.Services)
	for name, p := range pins {
		sv, ok := s.Services[name]
		if !ok {
			continue
		}
		if old := snap.Service(s.Name, name); old != nil && old.Spec.Container.Image == sv.Container.Image {
			have := old.Spec.Container.Pin()
			if have.None() && runsOnly(snap, old, p.ImageID) {
				continue
			}
			if have.Same(p) {
				p = have
			}
		}
		sv.Container = sv.Container.Pinned(p)
		s.Services[name] = sv
	}
	return s
}

// runsOnly reports whether no current task of a service runs another image.
func runsOnly(snap *state.Snapshot, sv *state.Service, image string) bool {
	for _, t := range snap.ServiceTasks(sv.Stack, sv.Name) {
		if t.Version == sv.Version && t.Status.ImageID != "" && t.Status.ImageID != image {
			return false
		}
	}
	return true
}

// storedLogins opens the credentials of earlier deployments. Unreadable ones are
// dropped, so that a lost key does not block the stack.
func (d *Deployer) storedLogins(snap *state.Snapshot, name string) vault.Logins {
	rec := snap.Stack(name)
	if rec == nil {
		return nil
	}
	logins, err := d.cfg.Vault.OpenLogins(rec)
	if err != nil {
		d.cfg.Log.Warn("logins of the stack cannot be read and are forgotten", "stack", name, "error", err)
	}
	return logins
}

// loginsFor returns the credentials for the registries that s uses. Those of the
// request take precedence over the stored ones.
func (r resolved) loginsFor(s stack.Stack) vault.Logins {
	logins := vault.Logins{}
	for _, sv := range s.Services {
		image := sv.Container.Image
		if auth := cmp.Or(r.Logins.For(image), r.storedLogins.For(image)); auth != nil {
			logins[stack.RegistryOf(image)] = *auth
		}
	}
	return logins
}
