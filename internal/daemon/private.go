package daemon

import (
	"os"
	"path/filepath"
)

// makePrivate restricts the directories with container file systems to root, even if
// an older daemon left them open. A container's root can create setuid files there,
// and a host user who ran one would become root. The run directory stays traversable
// because it holds the socket.
func (c Config) makePrivate() error {
	for _, dir := range []string{
		filepath.Join(c.DataDir, "images"), filepath.Join(c.DataDir, "engine"), filepath.Join(c.DataDir, "volumes"),
		filepath.Join(c.RunDir, "c"), filepath.Join(c.RunDir, "runc"), filepath.Join(c.RunDir, "netns"), filepath.Join(c.RunDir, "volumes"),
	} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
		if err := os.Chmod(dir, 0o700); err != nil { //nolint:gosec // a directory needs its execute bit
			return err
		}
	}
	return nil
}
