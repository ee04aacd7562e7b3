package treewatch

import (
	"time"

	"github.com/fsnotify/fsnotify"
)

const (
	// pause is how long a path must be at rest before it is looked at: an editor
	// saves with several calls, and a checkout changes a file every few
	// microseconds. Most of what a change costs until it is in a container is this.
	pause = 10 * time.Millisecond
	// maxDelay is how long a burst may go on to other paths before the first are looked at.
	maxDelay = 500 * time.Millisecond
	// maxPathDelay is how long a path may change again and again before it is looked at all the same.
	maxPathDelay = time.Second
)

// burst are paths that the kernel has reported and that were not looked at yet.
type burst struct {
	paths        map[string]touch
	begun, grown time.Time // when the first and the last path came; not when one was touched again, as a log is all the time
}

type touch struct {
	first      time.Time
	written    time.Time // last; what only came or went is at rest: both names of a directory that moved are looked at together
	attributes bool      // nothing else was touched
}

func (b *burst) empty() bool { return len(b.paths) == 0 }

func (b *burst) add(path string, op fsnotify.Op, now time.Time) {
	if b.empty() {
		b.paths, b.begun = map[string]touch{}, now
	}
	t, ok := b.paths[path]
	if !ok {
		t, b.grown = touch{first: now, attributes: true}, now
	}
	if op.Has(fsnotify.Write) {
		t.written = now
	}
	t.attributes = t.attributes && op == fsnotify.Chmod
	b.paths[path] = t
}

// take removes the paths that are to be looked at now: those at rest, together,
// when no more come.
func (b *burst) take(now time.Time) map[string]touch {
	if now.Sub(b.grown) < pause && now.Sub(b.begun) < maxDelay {
		return nil
	}
	ready := map[string]touch{}
	for path, t := range b.paths {
		if now.Sub(t.written) >= pause || now.Sub(t.first) >= maxPathDelay {
			ready[path] = t
			delete(b.paths, path)
		}
	}
	b.begun = now
	return ready
}
