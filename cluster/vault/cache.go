package vault

import (
	"bytes"
	"sync"

	"github.com/dhow-project/dhow/cluster/state"
)

// contentCache keeps opened contents. Assignments are computed often, and the
// dispatcher recognizes an unchanged content by its address in memory.
type contentCache struct {
	mu       sync.Mutex
	now, old map[string][]byte // guarded by mu; two generations, so unused entries expire
	size     int               // guarded by mu: bytes in now
}

// Limits of one generation of the cache.
const (
	cacheContents = 1024
	cacheBytes    = 16 << 20
)

func (c *contentCache) get(about string) ([]byte, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	data, ok := c.now[about]
	if !ok {
		if data, ok = c.old[about]; ok {
			c.putLocked(about, data)
		}
	}
	return data, ok
}

// put stores data unless the key is present, and returns the stored value.
func (c *contentCache) put(about string, data []byte) []byte {
	if data == nil {
		data = []byte{}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if have, ok := c.now[about]; ok {
		return have
	}
	c.putLocked(about, data)
	return data
}

func (c *contentCache) putLocked(about string, data []byte) {
	if c.now == nil || len(c.now) >= cacheContents || c.size+len(data) > cacheBytes {
		c.now, c.old, c.size = map[string][]byte{}, c.now, 0
	}
	c.now[about] = data
	c.size += len(data)
}

// loginCache keeps opened credentials, because assignments are computed often.
type loginCache struct {
	mu    sync.Mutex
	known map[string]openedLogins // by stack; guarded by mu
}

type openedLogins struct {
	sealed []byte
	logins Logins
}

func (c *loginCache) get(rec *state.Stack) (Logins, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	o, ok := c.known[rec.Name]
	return o.logins, ok && bytes.Equal(o.sealed, rec.Logins)
}

func (c *loginCache) put(rec *state.Stack, l Logins) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.known == nil {
		c.known = map[string]openedLogins{}
	}
	c.known[rec.Name] = openedLogins{rec.Logins, l}
}
