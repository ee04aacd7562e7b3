package overlaynet

import "github.com/dhow-project/dhow/overlaynet/desired"

// Mark returns the six characters that identify the links and tables of the
// daemon with this run directory.
func Mark(runDir string) string { return desired.Mark(runDir) }

// The packet and connection marks of the routing mesh. Package lb sets them and
// package link routes by them. They avoid the bits of other software: Kubernetes
// has 0x4000 and 0x8000, CNI's portmap and Podman 0x2000, Tailscale 0xff0000,
// Calico and Cilium 0xffff0000.
const (
	MeshMask  = 0x1fff // all bits that the mesh uses
	MeshMark  = 0x1000 // a request to a remote task; together with a node's number, a reply to that node
	MeshPeers = 0x0fff // the largest node number
)
