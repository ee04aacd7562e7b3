package netlab

import (
	"crypto/rand"
	"encoding/hex"
	"maps"
	"net"
	"os"
	"path/filepath"
	"time"
)

// DiskImage is a copy of a machine's data directory.
type DiskImage struct{ dir string }

// CopyDisk copies the machine's data directory, like the snapshot of a virtual machine.
// A running daemon is paused meanwhile.
func (h *Host) CopyDisk() DiskImage {
	h.t.Helper()
	dir, err := h.lab.makeHostDir()
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() {
		if err := removeHostDir(dir); err != nil {
			h.t.Error(err)
		}
	})
	if h.running() {
		h.Pause()
		defer h.Continue()
	}
	// Containers run on, and cp fails if they remove a file that it has listed.
	Eventually(h.t, 5*time.Second, "the disk is copied", func() error { return h.replaceFiles(dir, h.DataDir) })
	return DiskImage{dir}
}

// RestoreDisk puts a copy back. The machine must be off.
func (h *Host) RestoreDisk(image DiskImage) {
	h.t.Helper()
	if !h.unplugged {
		h.t.Fatalf("%s is not powered off", h.Name)
	}
	if err := h.replaceFiles(h.DataDir, image.dir); err != nil {
		h.t.Fatal(err)
	}
}

// replaceFiles makes dst a copy of src. Both may be mount points.
func (h *Host) replaceFiles(dst, src string) error {
	return h.Exec("sh", "-c", `mkdir -p "$0" && find "$0" -xdev -mindepth 1 -delete && cp -ax "$1/." "$0"`, dst, src).Err()
}

// Clone makes a machine from a copy of h's disk. It has the same host name, another
// address and another MAC address, and it is off.
func (h *Host) Clone(image DiskImage) *Host {
	h.t.Helper()
	twin := h.lab.newHost("")
	twin.Name, twin.with, twin.flags, twin.loaded = h.Name, h.with, h.flags, maps.Clone(h.loaded)
	twin.plug(false)
	twin.RestoreDisk(image)
	// Both share one kernel here, so the twin needs its own name for its cgroups.
	mark := make([]byte, 4)
	rand.Read(mark)
	if err := os.WriteFile(filepath.Join(twin.DataDir, "engine", "instance"), []byte(hex.EncodeToString(mark)), 0o600); err != nil {
		h.t.Fatal(err)
	}
	return twin
}

// RandomizeMAC gives the machine another MAC address, as some get at every boot.
func (h *Host) RandomizeMAC() {
	h.t.Helper()
	mac := net.HardwareAddr{6, 0, 0, 0, 0, 0} // unicast, locally administered
	rand.Read(mac[1:])
	h.IP("link", "set", "eth0", "address", mac.String())
}
