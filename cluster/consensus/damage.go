package consensus

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"runtime/debug"
	"syscall"
)

// load opens the files and brings the store to the mark. An error that is due to
// their content ends with the way out.
func (f *files) load(cfg Config) (*fsm, error) {
	if err := f.open(cfg); err != nil {
		return nil, err
	}
	m := &fsm{store: cfg.Store, mark: f.mark}
	err := f.openRaft(cfg)
	if err == nil {
		err = f.verify(m)
	}
	if _, system := errors.AsType[syscall.Errno](err); err == nil || system && !errors.Is(err, fs.ErrNotExist) {
		return m, err
	}
	return nil, fmt.Errorf("%w; %s", err, wayOut(cfg))
}

// wayOut says how to go on after damage. It never deletes: the rest may be the last copy.
func wayOut(cfg Config) string {
	if cfg.Join {
		return fmt.Sprintf("move %s away and start again: the other managers send the state; if there is no other manager, put back a copy of that directory", cfg.Dir)
	}
	return fmt.Sprintf("put back a copy of %s, or move it away to start with nothing: containers run on until `dhow up` of their stacks replaces them", cfg.Dir)
}

// loadIndex reads the list of segments. Its database panics or faults on a torn file.
func (s *store) loadIndex() (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("it is damaged: %v", p)
		}
		if err != nil {
			err = fmt.Errorf("read %s: %w", filepath.Join(s.dir, "wal-meta.db"), err)
		}
	}()
	_, err = s.meta.Load(s.dir)
	return err
}
