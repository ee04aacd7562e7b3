// Package dispatch connects every node to the leader. The leader sends tasks
// and what they need, the node sends task statuses, and heartbeats maintain the
// node's lease.
//
//	leader   Core --> publisher --> subscription --> session --+
//	                                                           | gRPC stream, or a pipe
//	node     agent <-- replica <-- clientSession <-------------+ for the leader's own node
//	                      |
//	                    cache
//
// # Replication
//
// Everything that a node receives is a record in a replicated table (table.go):
//
//	table      records                                   read by
//	cluster    nodes, networks, settings                 every node
//	directory  endpoints, services, published ports      the nodes of one network
//	specs      services, stacks, configs, secrets        one node
//	tasks      tasks, which refer to specs               one node
//
// A node opens a session with the checksums of what it has. The leader answers
// with a batch of deltas, and sends another batch after each change. The node
// applies a batch completely or not at all, and saves its tables to disk, so
// that it can start its containers while no manager is reachable. encoding.go
// maps batches and checksums to the messages of the protocol.
//
// # Leases
//
// The node counts its lease from the moment it sent the last acknowledged
// heartbeat. The leader counts from the moment that heartbeat arrived, and
// acknowledges it only after verifying its leadership. The lease therefore
// always ends on the node first, and no two machines compare their clocks. If two
// machines connect as one node, only one of them holds the lease (holder.go).
//
// Only the packages that wire the cluster may import dispatch.
package dispatch
