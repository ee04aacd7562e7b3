// Package probe finds firewalls and small MTUs between the nodes of a cluster.
//
// A node tests the ports between itself and one neighbour in an exchange:
//
//	node                                    neighbour
//	 |-- datagrams, TCP connections ----------->|
//	 |== Request, over the cluster port =======>|
//	 |<----------- datagrams, TCP connections --|
//	 |<= Response: what was sent and received ==|
//
// Silence alone proves nothing. A probe counts as lost only if the neighbour has
// responded, so a node that is down, stalled or too old raises no alarm.
//
// Each node reports only its own problems; blame.go decides which end of a broken path
// that is. The package reaches the network through the interface Network.
package probe
