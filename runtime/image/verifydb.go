package image

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/dhow-project/dhow/internal/boltfile"
)

// verifyDatabases refuses a store whose databases are damaged.
func verifyDatabases(dir string) error {
	for _, path := range []string{filepath.Join(dir, "meta.db"), filepath.Join(dir, "snapshots", "metadata.db")} {
		if info, err := os.Stat(path); err != nil || info.Size() == 0 {
			continue // opening creates it, or reports the error
		}
		switch err := boltfile.Verify(path, lockTimeout); {
		case errors.Is(err, bolterrors.ErrTimeout):
			return errLocked
		case errors.Is(err, fs.ErrPermission):
			return err
		case err != nil:
			return fmt.Errorf("%s is damaged: %w; move %s away and start again, then pull or load the images once more; "+
				"volumes are kept, but containers lose the files that they wrote elsewhere", path, err, dir)
		}
	}
	return nil
}
