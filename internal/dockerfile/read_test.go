package dockerfile

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// Skipping an unreadable ignore file would put the files that it excludes into the image.
func TestUnreadableIgnoreFileIsAnError(t *testing.T) {
	dir := t.TempDir()
	if err := os.Symlink(".dockerignore", filepath.Join(dir, ".dockerignore")); err != nil {
		t.Fatal(err)
	}
	if _, _, err := ReadIgnore(dir, ""); !errors.Is(err, syscall.ELOOP) {
		t.Errorf("got %v, want ELOOP", err)
	}
}
