package dockerfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// ReadText reads a file as UTF-8. It converts UTF-16, which PowerShell's > writes.
func ReadText(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	return text, err
}

// ReadIgnore reads the ignore file of a build: the Dockerfile's own, or else the
// context's. An argument that is not an absolute path, as for an inline Dockerfile,
// has no ignore file. path is "" if there is none.
func ReadIgnore(context, dockerfile string) (path string, text []byte, err error) {
	for _, path := range []string{dockerfile + ".dockerignore", filepath.Join(context, ".dockerignore")} {
		if !filepath.IsAbs(path) {
			continue
		}
		text, err := ReadText(path)
		if !isAbsent(err) {
			return path, text, err
		}
	}
	return "", nil, nil
}

// isAbsent reports whether a read failed because there is no such regular file.
func isAbsent(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.EISDIR)
}
