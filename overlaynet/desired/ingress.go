package desired

import (
	"net/netip"
	"reflect"
)

// Ingress is the desired state of the routing mesh on one node.
type Ingress struct {
	Inbound Inbound
	Remote  []*Endpoint // tasks on other nodes behind published ports, by ID
	mesh    *Mesh       // without routes
}

// ForIngress returns the state for a view of the ingress directory. It returns
// nil while the fabric is not known, and an existing mesh then stays as it is.
func ForIngress(v *View) *Ingress {
	if !v.Node.Known {
		return nil
	}
	return &Ingress{Inbound: v.Node.inbound, Remote: v.Remote, mesh: v.Node.mesh}
}

// Mesh returns the mesh with a route to each remote task, or nil if there is no mesh.
func (in *Ingress) Mesh() *Mesh {
	if in.mesh == nil {
		return nil
	}
	mesh := *in.mesh
	mesh.Routes = make(map[netip.Addr]uint16, len(in.Remote))
	for _, e := range in.Remote {
		if e.number == 0 {
			continue
		}
		for _, a := range e.Addrs {
			mesh.Routes[a] = e.number
		}
	}
	return &mesh
}

// SameMesh reports whether the mesh is unchanged, without building its routes.
func (in *Ingress) SameMesh(o *Ingress) bool {
	return reflect.DeepEqual(in.mesh, o.mesh) && (in.mesh == nil || SamePlaces(in.Remote, o.Remote))
}
