// Package allocate hands out what must be unique in a cluster: the VXLAN
// identifiers and address ranges of networks, and the numbers of nodes. Package
// address hands out the addresses within a network.
//
// It keeps no state. Each function derives what is taken from a snapshot, so the
// caller must hold the write lock until it has stored the result.
package allocate
