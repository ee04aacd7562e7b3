// Package build starts the builder when it is needed and ends it when it is not.
//
// The builder is BuildKit in a program of its own, dhow-build, because few
// commands need it: linked in, it would cost every command and every daemon.
//
//	api/server --Dial--> Builder --starts--> dhow-build serve (worker)
//	                        |                    |  images, layers, leases: runtime/image/lend
//	                        +--- Lend, Network <-+  a network for RUN
//
// The builder runs in its own PID and mount namespaces. However it exits, even by
// kill -9, the kernel kills its children and removes its mounts. It also exits
// when the daemon does.
//
// The daemon imports this package, so it must not import BuildKit.
package build
