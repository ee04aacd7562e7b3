// Package view answers questions about the replicated state. Every function takes
// a snapshot and computes a result; none writes, logs or reads the clock.
//
//	Stacks, Stack, History     how stacks and their revisions are doing
//	Definition, Unpack         a stack as it was deployed
//	Locate                     the node of a container
//	Network, PublishedPorts    the members, usage and problems of a network
//	Topics, Directory          the records that nodes need for DNS and load balancing
//
// Results may share memory with the snapshot, so callers must not modify what they
// point to. The caller also decides how fresh the snapshot has to be.
package view
