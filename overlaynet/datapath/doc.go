// Package datapath applies the states of package desired to the node. It
// implements them with a bridge and a VXLAN device per network, and with address
// translation in the packet filter (docs/adr/0019).
//
// A Path remembers the last state that each driver accepted and sends the
// difference to the next one. Sync works in this order:
//
//  1. Links: bridges, tunnels, remote endpoints and the mesh, so that a backend
//     is reachable before a rule leads to it.
//  2. Names: the DNS records of all networks, and then the listeners of adopted ones.
//  3. Rules: one transaction for all networks and ports.
//  4. Reaper: connections to the backends that the rules no longer lead to.
//
// A state that a driver refused stays pending, and the next Sync tries again.
package datapath
