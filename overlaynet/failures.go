package overlaynet

import (
	"strings"
	"sync"
)

// failures holds the last error of each background activity until it succeeds.
type failures struct {
	mu   sync.Mutex
	last map[string]error // guarded by mu
}

func (f *failures) record(activity string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err == nil {
		delete(f.last, activity)
	} else {
		f.last[activity] = err
	}
}

func (f *failures) lines() (out []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for activity, err := range f.last {
		for line := range strings.SplitSeq(err.Error(), "\n") {
			out = append(out, activity+": "+line)
		}
	}
	return out
}
