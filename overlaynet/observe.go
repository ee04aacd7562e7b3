package overlaynet

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	"github.com/dhow-project/dhow/overlaynet/desired"
	"github.com/dhow-project/dhow/stack"
)

// emptyDirectory replaces the directory of a network without local sandboxes.
var emptyDirectory = &stack.Directory{}

// observe reads the Source and marks what has changed as dirty. Where the Source
// knows nothing, the last known answer stays in force.
func (r *registry) observe() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if f := r.opt.Source.Fabric(); f.Known && !reflect.DeepEqual(&f, &r.node.Fabric) {
		r.node = desired.NewNode(r.mark, f)
	}
	for _, n := range r.networks {
		r.observeNetworkLocked(n)
	}
	r.observeIngressLocked()
}

func (r *registry) observeNetworkLocked(n *network) {
	old, in := n.input, n.input
	dir := in.View.Directory
	if !n.used() {
		if dir != nil {
			dir = emptyDirectory
		}
	} else if def, ok := r.opt.Source.Network(n.ID); ok { // after its removal, its name may belong to another network
		in.Forward = def.Forward
		if n.Def.Spans() && def.Name == n.Def.Name {
			dir = cmp.Or(r.opt.Source.Directory(def.Name), dir)
		}
	}
	in.View = desired.Resolve(r.node, dir, old.View)
	if in.View == old.View && maps.EqualFunc(in.Forward, old.Forward, slices.Equal) {
		return
	}
	if in.NeedsUplinkMTU() {
		in.UplinkMTU = r.opt.Links.UplinkMTU()
	}
	n.input = in
	r.dirty.networks[n] = true
	for was, is := range desired.Diff(old.View.Services, in.View.Services) {
		if was.Sticky() != is.Sticky() {
			r.dirty.ports[cmp.Or(was, is).Name()] = true
		}
	}
	if n.bridge != bridgeAbsent && in.MTU() != old.MTU() {
		maps.Copy(r.dirty.sandboxes, n.members)
		r.wake.fire()
	}
}

func (r *registry) observeIngressLocked() {
	if !r.off {
		dir := cmp.Or(r.opt.Source.Directory(""), r.ingress.Directory)
		r.setIngressLocked(desired.Resolve(r.node, dir, r.ingress))
		r.publisher.retry()
	}
}

// turnOff leaves the routing mesh and gives up the ports of services.
func (r *registry) turnOff() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.off = true
	alone := desired.NewNode(r.mark, Fabric{Known: true})
	r.setIngressLocked(desired.Resolve(alone, nil, nil))
}

// setIngressLocked also reserves the ports that services publish on every node.
func (r *registry) setIngressLocked(v *desired.View) {
	old := r.ingress
	if v == old {
		return
	}
	r.ingress, r.dirty.ingress = v, true
	for was, is := range desired.Diff(old.Publications, v.Publications) {
		r.dirty.ports[cmp.Or(was, is).Service] = true
		r.publisher.set(cmp.Or(was, is).Service, is)
	}
	if v.Node != old.Node {
		for _, p := range v.Publications {
			r.dirty.ports[p.Service] = true
		}
	}
}
