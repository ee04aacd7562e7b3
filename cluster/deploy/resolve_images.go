package deploy

import (
	"context"
	"maps"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/vault"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/plan"
)

const (
	lookupTimeout   = 5 * time.Second         // for all remote lookups of a deployment
	registryTimeout = 2500 * time.Millisecond // after this, other nodes are asked
	parallelLookups = 8
)

// foundImages is the result of lookUpImages.
type foundImages struct {
	pins  map[string]stack.Pin // by service
	notes []plan.Step
}

// PinLocal returns, by service, the pins of the images that this node has. The origin
// of a request calls it, because it may be the only node with a locally built image.
func PinLocal(ctx context.Context, s stack.Stack, images Images) map[string]stack.Pin {
	pins := map[string]stack.Pin{}
	if images == nil {
		return pins
	}
	seen := map[[2]string]stack.Pin{}
	for name, sv := range s.Services {
		c := sv.Container
		if !c.Pin().None() || c.Image == "" {
			continue
		}
		ref := [2]string{c.Image, c.Platform}
		pin, known := seen[ref]
		if !known {
			if img, err := images.Image(ctx, c.Image, c.Platform); err == nil { // a missing image is looked up elsewhere
				pin = stack.Pin{Digest: img.Target, ImageID: img.ID, Platforms: img.Platforms}
			}
			seen[ref] = pin
		}
		if !pin.None() {
			pins[name] = pin
		}
	}
	return pins
}

// lookUpImages adds to the origin's pins those from this node, from registries and
// from other nodes. An image that is found nowhere stays unpinned and gets a note:
// each node then resolves the name itself when it pulls.
func (d *Deployer) lookUpImages(ctx context.Context, req Request) foundImages {
	found := foundImages{pins: maps.Clone(req.Pins)}
	left := unpinned(d.cfg.Store.Snapshot(), req)
	for name, pin := range PinLocal(ctx, left, d.cfg.Images) {
		found.pins[name] = pin
		delete(left.Services, name)
	}
	if d.cfg.Resolver == nil || len(left.Services) == 0 {
		return found
	}
	results := d.lookUpRemote(ctx, left, req.Logins)
	for _, name := range left.ServiceNames() {
		sv := left.Services[name]
		res := results[queryOf(sv.Container)]
		if res.err == nil {
			found.pins[name] = res.pin
			continue
		}
		d.cfg.Log.Info("image is not pinned", "stack", left.Name, "service", name, "image", sv.Container.Image, "error", res.err)
		if req.DryRun && sv.Build {
			continue // a real run builds the image first
		}
		found.notes = append(found.notes, plan.Step{Kind: plan.Service, Name: name, Cause: "its image is not pinned, nodes take what the name means to them: " + res.err.Error()})
	}
	return found
}

// unpinned returns the services that have no pin and are new or name a new image.
// The others keep their stored pin, so an unchanged stack asks no registry.
func unpinned(snap *state.Snapshot, req Request) stack.Stack {
	left := stack.Stack{Name: req.Stack.Name, Services: map[string]stack.Service{}}
	for name, sv := range req.Stack.Services {
		if _, pinned := req.Pins[name]; pinned || !sv.Container.Pin().None() {
			continue
		}
		if old := snap.Service(left.Name, name); old == nil || old.Spec.Container.Image != sv.Container.Image {
			left.Services[name] = sv
		}
	}
	return left
}

type imageQuery struct{ image, platform, pull string }

func queryOf(c stack.ContainerSpec) imageQuery { return imageQuery{c.Image, c.Platform, c.Pull} }

type imageResult struct {
	pin stack.Pin
	err error
}

// lookUpRemote looks up each distinct image of s once, several in parallel.
func (d *Deployer) lookUpRemote(ctx context.Context, s stack.Stack, logins vault.Logins) map[imageQuery]*imageResult {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	results := map[imageQuery]*imageResult{}
	for _, sv := range s.Services {
		results[queryOf(sv.Container)] = &imageResult{}
	}
	var g errgroup.Group
	g.SetLimit(parallelLookups)
	for q, res := range results {
		if q.image == "" {
			continue
		}
		g.Go(func() error {
			res.pin, res.err = d.lookUpOne(ctx, q, logins.For(q.image))
			return nil
		})
	}
	_ = g.Wait() // the errors are in results
	return results
}

// lookUpOne asks the registry first, and other nodes only if that fails. Otherwise
// one compromised node could choose what all nodes run.
func (d *Deployer) lookUpOne(ctx context.Context, q imageQuery, auth *stack.RegistryAuth) (stack.Pin, error) {
	opt := runtime.PullOptions{Platform: q.platform, Auth: auth}
	if q.pull != "never" {
		limited, cancel := context.WithTimeout(ctx, registryTimeout)
		defer cancel()
		opt.NoPeers = true
		if pin, err := d.cfg.Resolver.Resolve(limited, q.image, opt); err == nil {
			return pin, nil
		}
		opt.NoPeers = false
	}
	opt.Anywhere, opt.NoRegistry = true, q.pull == "never"
	return d.cfg.Resolver.Resolve(ctx, q.image, opt)
}
