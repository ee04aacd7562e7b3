// Package hostport keeps the reservations of a node's published ports.
//
// A port is reserved for as long as a sandbox claims it or a service publishes
// it on every node. Sandboxes of one service share their fixed ports. A claim of
// a taken port fails, whereas a service waits until the port is free, because
// the other nodes still serve it.
//
// The package decides who has a port. Package desired decides where it leads.
package hostport
