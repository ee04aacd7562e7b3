package overlaynet

import "sync"

// keyedMutex has one mutex per key, for as long as a goroutine holds or awaits it.
type keyedMutex struct {
	mu    sync.Mutex
	locks map[string]*countedMutex // guarded by mu
}

type countedMutex struct {
	sync.Mutex
	users int // guarded by keyedMutex.mu
}

func (k *keyedMutex) lock(key string) (unlock func()) {
	k.mu.Lock()
	if k.locks == nil {
		k.locks = map[string]*countedMutex{}
	}
	c := k.locks[key]
	if c == nil {
		c = new(countedMutex)
		k.locks[key] = c
	}
	c.users++
	k.mu.Unlock()
	c.Lock()
	return func() {
		c.Unlock()
		k.mu.Lock()
		defer k.mu.Unlock()
		c.users--
		if c.users == 0 {
			delete(k.locks, key)
		}
	}
}

// A trigger wakes one loop. Calls of fire coalesce while the loop is busy.
type trigger chan struct{}

func newTrigger() trigger { return make(trigger, 1) }

func (t trigger) fire() {
	select {
	case t <- struct{}{}:
	default:
	}
}
