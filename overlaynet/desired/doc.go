// Package desired computes what the network of one node should look like.
//
//	Fabric ---------- NewNode --> Node
//	stack.Network --- Parse ----> Spec
//	Node, Directory - Resolve --> View
//
//	Spec, View, local endpoints -- ForNetwork --> Network: bridge, tunnel, names, pools
//	View, reserved host ports ---- ForPorts ----> Ports:   backends of published ports
//	View ------------------------- ForIngress --> Ingress: the routing mesh
//
// Every function is pure, and no value changes after it is returned. Successive
// states share their unchanged parts, which lets Diff skip those by pointer.
//
// A state says which address leads to which containers. It does not say how
// packets get there: package datapath decides that.
package desired
