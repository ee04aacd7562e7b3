package dns

import (
	"fmt"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// inside names a server as it is reached from a container's namespace, which
// is part of its name: 127.0.0.1 is another one in each.
func inside(nsPath, server string) string { return server + " " + nsPath }

// inNamespace runs f in a network namespace, on a thread that ends with it: what a
// thread has been in must not come back to others. The process's first thread
// cannot end and is never the one.
func inNamespace(path string, f func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == unix.Getpid() {
			done <- inNamespace(path, f) // on another thread, as this one is taken
			runtime.UnlockOSThread()
			return
		}
		ns, err := os.Open(path)
		if err == nil {
			err = unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET)
			ns.Close()
		}
		if err != nil {
			done <- fmt.Errorf("enter %s: %w", path, err)
			return
		}
		done <- f()
	}()
	return <-done
}
