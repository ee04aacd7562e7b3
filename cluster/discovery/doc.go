// Package discovery helps nodes to find each other after their addresses changed.
//
// A Beacon broadcasts encrypted announcements on one local link and receives those
// of other nodes. A Book keeps the addresses learned from announcements and from any
// other source outside the replicated state.
//
// Both yield only candidates. The caller dials them with mutual TLS, so a stale or
// replayed address costs one failed connection.
package discovery
