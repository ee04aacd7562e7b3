package engine

import (
	"context"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// After a reboot, the restart policy would start all containers at once. The
// engine cannot order them, because a dependency may run on another node. It
// therefore holds the containers of tasks with depends_on until Release.

// hasDependencies reports whether a container belongs to a task with depends_on.
func hasDependencies(s stack.ContainerSpec) bool {
	return s.Labels[TaskLabel] != "" && s.Labels[dependsOnLabel] != ""
}

// heldLocked reports whether the pending restart of c waits for Release.
func (c *container) heldLocked() bool { return c.st.Held && c.st.Status == runtime.Restarting }

// holdAfterReboot holds c if the machine went down while c ran or was between two
// restarts. The hold is saved together with the exit, so it survives a killed daemon.
func (e *Engine) holdAfterReboot(c *container, f *found) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ran := f != nil && f.exit != nil && f.exit.Error == runtime.MachineDown
	restarted := c.st.Status == runtime.Restarting && c.st.Boot != e.boot
	if (ran || restarted) && hasDependencies(c.rec.Spec) {
		c.st.Held = true
	}
}

// Release lets the restart policy start a held container, and returns after the
// first attempt. The policy handles a failure. Other containers are left alone.
func (e *Engine) Release(_ context.Context, ref string) error {
	c, err := e.find(ref)
	if err != nil {
		return err
	}
	c.mu.Lock()
	held := c.heldLocked()
	if held {
		c.st.Held = false
		c.cancelRetryLocked()
	}
	c.mu.Unlock()
	if held {
		e.restartNow(c)
	}
	return nil
}
