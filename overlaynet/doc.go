// Package overlaynet runs the container network of one node. A sandbox is the
// network namespace of one container, and an endpoint is its place in one network.
//
//	Source: networks, fabric, directories --+                                      +--> link
//	                                        +--> registry --> desired --> datapath +--> dns
//	Connect, Disconnect, SetReady, Set -----+                                      +--> lb
//
// The registry holds the inputs: sandboxes, their addresses and host ports, and
// the last answers of the Source. A change marks a network or a service's ports
// as dirty. Package desired computes their whole state from the inputs, and
// package datapath applies what differs. See docs/adr/0023.
//
// The Manager puts the steps in order and plugs the sandboxes in. It takes locks
// in this order: sandbox, network, data path, registry.
//
// The package imports no kernel library. Names of links and tables derive from
// the run directory (see Mark), so several daemons can share a machine.
package overlaynet
