package daemon

import (
	"fmt"
	"path/filepath"
	"runtime/debug"
)

// recoveryHints tells the user, for each part, how to recover from a corrupt database.
var recoveryHints = map[string]string{
	"images":  "move it away and start again: containers that run go on, and images have to be pulled or loaded once more",
	"cluster": "put back a copy of it, or move it away to start with nothing: containers run on until `dhow up` of their stacks replaces them",
}

// catchCorruption calls open. A database panics on a corrupt page; catchCorruption
// turns that into an error that names the directory and the way to recover.
func catchCorruption(cfg Config, part string, open func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true)) // a mapped file that was cut short
	defer func() {
		hint, known := recoveryHints[part]
		if !known {
			return
		}
		if p := recover(); p != nil {
			cfg.Log.Debug("damaged database", "part", part, "stack", string(debug.Stack()))
			err = fmt.Errorf("a database in %s is damaged: %v; %s", filepath.Join(cfg.DataDir, part), p, hint)
		}
	}()
	return open()
}
