// Package vault seals secrets, configs and registry credentials for the replicated
// state, and opens them again for the nodes that need them.
//
// A secret or config (a "file") has one sealed version per content. Definitions
// refer to a version by its sum, a keyed hash, and never hold the content. A version
// is kept as long as a service version or a revision refers to it.
//
// Functions that write return state changes. The caller proposes them while it
// holds the write lock under which it took the snapshot.
package vault
