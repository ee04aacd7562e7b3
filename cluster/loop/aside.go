package loop

import (
	"context"
	"fmt"
	"runtime/debug"
	"time"
)

// guard is look for records of any kind: they were stored once, and each leader
// meets them again. One that deciding stumbles over must not end the daemon of
// one manager after the other. Its stack is set aside, with what runs of it,
// until a person wishes for something else.
func (l *Loop) guard(ctx context.Context, name string, now time.Time, b *batch) (err error) {
	s := l.view.snap.Stack(name)
	if at, ok := l.aside[name]; ok && s != nil && s.Defined == at {
		return nil
	}
	delete(l.aside, name)
	defer func() {
		if p := recover(); p != nil {
			if s != nil {
				l.aside[name] = s.Defined
			}
			l.beginAnew() // half of a decision may have been noted
			err = fmt.Errorf("stack %s is set aside as it is, as nothing can be decided about it; what runs of it goes on, and a changed file (dhow up) or dhow down brings it back: %v\n%s", name, p, debug.Stack())
		}
	}()
	return l.look(ctx, name, now, b)
}

// beginAnew forgets what was derived from the state: the next round looks at every stack.
func (l *Loop) beginAnew() {
	l.view.allocator.Reset()
	l.view.index = 0
	l.view.snap = nil
}
