package engine

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/runtime/health"
	"github.com/dhow-project/dhow/stack"
)

// A container has other namespaces after each start: what a VPN client or a
// firewall left in them would be in its own way. Whoever shares them is left
// with those of the ended process, a network without a single link say, and is
// started again for the new ones. Until then it is unhealthy, and says why.

// parting is how the runs that a container has joined have ended.
type parting int

const (
	together parting = iota
	severed          // there is no other run to join
	replaced         // there is
)

// followRun looks at c, of which a run has begun or ended, and at those who share with it.
func (e *Engine) followRun(c *container) {
	e.spawn(func() {
		e.reshare(c) // what it has joined may have ended while it started
		for _, other := range e.all() {
			if e.sharesWith(other, c) {
				e.reshare(other)
			}
		}
	})
}

func (e *Engine) all() []*container {
	e.mu.Lock()
	defer e.mu.Unlock()
	all := make([]*container, 0, len(e.containers))
	for _, c := range e.containers {
		all = append(all, c)
	}
	return all
}

func (e *Engine) sharesWith(c, owner *container) bool {
	c.mu.Lock()
	refs, had := joins(&c.rec.Spec), c.st.Joined
	c.mu.Unlock()
	return slices.ContainsFunc(had, func(j joined) bool { return j.Container == owner.id }) ||
		slices.ContainsFunc(refs, func(j [2]string) bool { o, err := e.find(j[1]); return err == nil && o == owner })
}

// parted compares the runs that st has joined with those that there are.
func (e *Engine) parted(spec *stack.ContainerSpec, st state) (how parting, why string) {
	for _, j := range joins(spec) {
		kind, ref := j[0], j[1]
		had := joined{Started: st.StartedAt} // of an earlier version of dhow, which did not note it: before its own
		if i := slices.IndexFunc(st.Joined, func(x joined) bool { return x.Kind == kind }); i >= 0 {
			had = st.Joined[i]
		}
		other, err := e.find(ref)
		if err != nil {
			how, why = severed, fmt.Sprintf("it shares the %s of container %s, which is no more", sharedNouns[kind], ref)
			continue
		}
		other.mu.Lock()
		name, runs, cut, started := other.rec.Name, other.run != nil, other.severed != nil, other.st.StartedAt
		other.mu.Unlock()
		switch {
		case !runs:
			how, why = severed, fmt.Sprintf("it shares the %s of container %s, which does not run", sharedNouns[kind], name)
		case cut && kind == "net":
			how, why = severed, fmt.Sprintf("it shares the network of container %s, which has none", name)
		case had.Container == "" && started.After(had.Started), had.Container != "" && (had.Container != other.id || !started.Equal(had.Started)):
			if how == together {
				how, why = replaced, fmt.Sprintf("container %s, whose %s it shares, was started again", name, sharedNouns[kind])
			}
		}
	}
	return how, why
}

var sharedNouns = map[string]string{"net": "network", "pid": "processes", "ipc": "memory"}

// reshare gives c the namespaces that there are now, if those that it has are of
// a run that has ended. What is run once, by hand, is not begun a second time.
func (e *Engine) reshare(c *container) {
	c.mu.Lock()
	r, st, spec := c.run, c.st, c.rec.Spec
	c.mu.Unlock()
	if len(joins(&spec)) == 0 || st.Removing {
		return
	}
	how, why := e.parted(&spec, st)
	once := spec.AutoRemove || spec.Labels["com.docker.compose.oneoff"] == "True"
	switch {
	case r == nil:
		if how == replaced && !once {
			e.revive(c, why)
		}
	case st.ManuallyStopped: // it is about to end
	case how == replaced && !once && st.Status != runtime.Paused:
		e.startAnew(c, r, why)
	default:
		e.sever(c, r, how, why)
	}
}

// startAnew ends r, so that c is started again whatever its policy is.
func (e *Engine) startAnew(c *container, r *run, why string) {
	c.mu.Lock()
	if c.run != r || r.rejoins {
		c.mu.Unlock()
		return
	}
	r.rejoins, c.st.Rejoins = true, true
	err := e.saveLocked(c)
	c.mu.Unlock()
	if err == nil {
		e.log.Info("container is started again", "container", c.name(), "reason", why)
		err = e.repair(c, r)
	}
	if err != nil {
		e.log.Warn("container keeps what it shares with a process that has ended", "container", c.name(), "error", err)
	}
}

// revive starts c again, which the kernel has killed together with the first
// process of the namespace that it shared.
func (e *Engine) revive(c *container, why string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	st := &c.st
	if c.run != nil || st.Status != runtime.Exited || !strings.HasPrefix(c.rec.Spec.PIDMode, "container:") ||
		st.ExitCode != 137 || st.OOMKilled || st.ManuallyStopped || st.Removing {
		return
	}
	e.log.Info("container is started again", "container", c.rec.Name, "reason", why)
	st.Status = runtime.Restarting
	if err := e.saveLocked(c); err != nil {
		e.log.Error("container state not saved", "container", c.rec.Name, "error", err)
	}
	c.touchLocked()
	e.retryLocked(c, 0)
}

// sever notes whether c has lost what it shares.
func (e *Engine) sever(c *container, r *run, how parting, why string) {
	var now *runtime.Health
	if how != together {
		at := wallclock.Now()
		now = &runtime.Health{Status: health.Unhealthy, FailingStreak: 1, Log: []runtime.HealthResult{{Start: at, End: at, ExitCode: 1, Output: why}}}
	}
	c.mu.Lock()
	if c.run != r || (c.severed == nil) == (now == nil) {
		c.mu.Unlock()
		return
	}
	c.severed = now
	c.touchLocked()
	c.mu.Unlock()
	if now != nil {
		e.log.Info("container is cut off", "container", c.name(), "reason", why)
		e.publish(c, "health_status: "+health.Unhealthy)
	}
	e.followRun(c)
}

// awaits tells whether c joins a container that does not run: to start it would fail.
func (e *Engine) awaits(c *container) bool {
	spec := c.spec()
	return slices.ContainsFunc(joins(&spec), func(j [2]string) bool {
		other, err := e.find(j[1])
		if err != nil {
			return false // which the start says
		}
		r, _ := other.current()
		return r == nil
	})
}
