package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"

	bk "github.com/moby/buildkit/client"
	"github.com/moby/buildkit/util/progress/progressui"
	digest "github.com/opencontainers/go-digest"
)

// screen shows all builds in one display.
type screen struct {
	all   chan *bk.SolveStatus
	ended chan struct{}
	feeds sync.WaitGroup

	mu sync.Mutex
	// owner maps a step to the build that reported it first. Builds share steps, and
	// each step should be shown once.
	owner map[digest.Digest]*feed // guarded by mu
	// tails are the last lines of steps; nil when the display shows them itself.
	tails map[digest.Digest][]byte // guarded by mu
	// warnings are what the linter has to say, by the line; guarded by mu.
	warnings map[string]bool
}

// maxTail bounds what is said again of a step that failed.
const maxTail = 4 << 10

// tail is what a failed step printed last, when the display did not show it.
func (s *screen) tail(step digest.Digest) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.TrimRight(string(s.tails[step]), "\n")
}

// feed is the progress of one build.
type feed struct {
	screen *screen
	prefix string   // of its steps' names; "" when there is only one build
	file   string   // its Dockerfile
	hidden [][]byte // lines of secrets
}

func newScreen(mode string, out *os.File) (*screen, error) {
	display, err := progressui.NewDisplay(out, progressui.DisplayMode(mode))
	if err != nil && mode == string(progressui.TtyMode) {
		return nil, errors.New("progress tty: standard error is no terminal; use auto or plain")
	}
	if err != nil {
		return nil, fmt.Errorf("progress %s: %w", mode, err)
	}
	s := &screen{all: make(chan *bk.SolveStatus), ended: make(chan struct{}), owner: map[digest.Digest]*feed{}, warnings: map[string]bool{}}
	if m := progressui.DisplayMode(mode); m == progressui.QuietMode || m == progressui.RawJSONMode {
		s.tails = map[digest.Digest][]byte{}
	}
	go func() {
		defer close(s.ended)
		// It ends with the builds: what they say while they are canceled counts.
		_, _ = display.UpdateFrom(context.Background(), s.all)
	}()
	return s, nil
}

// close waits until everything is shown, and warns at the end of what is
// doubtful in the Dockerfiles.
func (s *screen) close(out io.Writer) {
	s.feeds.Wait()
	close(s.all)
	<-s.ended
	if s.tails != nil {
		return // a display that says nothing, or not to people
	}
	for _, line := range slices.Sorted(maps.Keys(s.warnings)) {
		_, _ = fmt.Fprintln(out, "warning:", line) // who closed the terminal reads no warnings
	}
}

// follow returns the channel for one build's progress, which the build closes.
// drained is closed when all of it has been processed.
func (s *screen) follow(prefix, file string, hidden [][]byte) (steps chan *bk.SolveStatus, drained <-chan struct{}) {
	in, end := make(chan *bk.SolveStatus), make(chan struct{})
	f := &feed{screen: s, prefix: prefix, file: relative(file), hidden: hidden}
	s.feeds.Go(func() {
		for st := range in {
			if st = f.own(st); st != nil {
				s.all <- st
			}
		}
		f.leave()
		close(end)
	})
	return in, end
}

// own filters st down to the steps that this build owns.
func (f *feed) own(st *bk.SolveStatus) *bk.SolveStatus {
	s := f.screen
	s.mu.Lock()
	defer s.mu.Unlock()
	mine := func(step digest.Digest) bool {
		if s.owner[step] == nil {
			s.owner[step] = f
		}
		return s.owner[step] == f
	}
	out := &bk.SolveStatus{}
	for _, v := range st.Vertexes {
		if mine(v.Digest) {
			v.Name = f.name(v.Name)
			v.Error = string(f.hide([]byte(v.Error)))
			out.Vertexes = append(out.Vertexes, v)
		}
	}
	for _, v := range st.Statuses {
		if mine(v.Vertex) {
			out.Statuses = append(out.Statuses, v)
		}
	}
	for _, l := range st.Logs {
		if mine(l.Vertex) {
			l.Data = f.hide(l.Data)
			out.Logs = append(out.Logs, l)
			if s.tails != nil {
				warned := append(s.tails[l.Vertex], l.Data...)
				s.tails[l.Vertex] = warned[max(0, len(warned)-maxTail):]
			}
		}
	}
	for _, w := range st.Warnings {
		if mine(w.Vertex) {
			out.Warnings = append(out.Warnings, w)
			s.warnings[f.warning(w)] = true
		}
	}
	if len(out.Vertexes)+len(out.Statuses)+len(out.Logs)+len(out.Warnings) == 0 {
		return nil
	}
	return out
}

// lineOfWarning is what BuildKit puts at a warning's end.
var lineOfWarning = regexp.MustCompile(` \(line \d+\)$`)

func (f *feed) warning(w *bk.VertexWarning) string {
	text := lineOfWarning.ReplaceAllString(string(f.hide(w.Short)), "")
	if len(w.Range) > 0 && w.Range[0].Start != nil {
		return fmt.Sprintf("%s:%d: %s", f.file, w.Range[0].Start.Line, text)
	}
	return f.file + ": " + text
}

// leave gives up this build's shared steps, so that other builds report their end.
func (f *feed) leave() {
	f.screen.mu.Lock()
	defer f.screen.mu.Unlock()
	for step, owner := range f.screen.owner {
		if owner == f {
			delete(f.screen.owner, step)
		}
	}
}

// name says whose step it is: "[web 2/3] RUN make".
func (f *feed) name(step string) string {
	step = string(f.hide([]byte(step)))
	if f.prefix == "" {
		return step
	}
	if rest, ok := strings.CutPrefix(step, "["); ok {
		return "[" + f.prefix + " " + rest
	}
	return "[" + f.prefix + "] " + step
}

func (f *feed) hide(text []byte) []byte { return hide(text, f.hidden) }

// login is that of an address such as https://ann:secret@example.com.
var login = regexp.MustCompile(`(://)[^/@\s"']+@`)

// hide replaces secrets in what people see.
func hide(text []byte, secrets [][]byte) []byte {
	for _, s := range secrets {
		text = bytes.ReplaceAll(text, s, []byte("***"))
	}
	if bytes.Contains(text, []byte("://")) {
		text = login.ReplaceAll(text, []byte("$1***@"))
	}
	return text
}
