// Package startorder applies depends_on to containers that start after a reboot.
//
//	agent --> Gate --> leader: Judge --> nodes of the dependencies: live statuses
//	            '--> without a leader: this node's own containers
//
// The replicated state cannot answer alone. After a power cut it still calls the
// database healthy until the database's node reports again. A stored status is
// therefore enough to make a container wait, but only a live one lets it start.
// Nothing is stored, so a killed daemon or a new leader simply asks again.
//
// The rules are more lenient than those of a first start (package reconcile),
// because the container has already run: it does not wait for a service that
// nothing is going to start.
package startorder
