// Package marker remembers, outside a data directory, that the directory held
// something of value. Without it, a daemon that starts before its disk is mounted
// would begin as a new, empty machine.
//
// A cluster member must always find its data. A single machine must find it only
// while the disk that held it is not mounted, so that deleting a scratch directory
// remains a way to start over.
package marker
