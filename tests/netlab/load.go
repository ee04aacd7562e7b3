package netlab

import (
	"maps"
	"os"
	"path/filepath"
)

// Load makes the images available on the host.
func (h *Host) Load(refs ...string) {
	h.t.Helper()
	for i, path := range Images(h.t, refs...) {
		h.mu.Lock()
		have := h.loaded[refs[i]]
		h.loaded[refs[i]] = true
		h.mu.Unlock()
		if !have {
			h.Dhow("load", "--quiet", "--input", path)
		}
	}
}

// Preload makes the machines of Hosts and Cluster start with these images.
func (l *Lab) Preload(refs ...string) { l.images = refs }

// preload loads images on the first host and copies its image store to the others,
// which costs a fraction of unpacking them again. No daemon may be running.
func preload(hosts []*Host, refs, daemonFlags []string) {
	if len(refs) == 0 {
		return
	}
	first := hosts[0]
	first.Start(daemonFlags...)
	first.Load(refs...)
	first.Stop()
	for _, h := range hosts[1:] {
		if err := os.MkdirAll(h.DataDir, 0o700); err != nil {
			h.t.Fatal(err)
		}
		if out, err := run("cp", "-a", filepath.Join(first.DataDir, "images"), h.DataDir); err != nil {
			h.t.Fatalf("copy the images to %s: %v: %s", h.Name, err, out)
		}
		h.loaded = maps.Clone(first.loaded)
	}
}
