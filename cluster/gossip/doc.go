// Package gossip detects failed nodes with the SWIM protocol. Each node probes its
// peers a few times a second, asks for indirect probes when one does not answer, and
// gossips the result. Probe acks carry a checksum, so a node notices a missed
// update.
//
// The package only observes; the leader decides what follows from a failure. Nodes
// are identified by ID, and their addresses may change.
//
// It is the only package that imports memberlist. tuning.go holds the timings and
// their consequences.
package gossip
