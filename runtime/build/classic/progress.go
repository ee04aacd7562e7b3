package classic

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/moby/buildkit/client"
	"github.com/opencontainers/go-digest"
)

// progress converts BuildKit's concurrent progress to the classic builder's output:
// one step after another, each with all of its output. The output of other steps is
// buffered until the current one is done.
type progress struct {
	steps   []step
	stages  stages
	work    []*stepState // of each step
	current int          // index of the step being printed; -1: none
	byID    map[digest.Digest]int
}

// stepState is what is known of a step.
type stepState struct {
	parts     map[digest.Digest]*client.Vertex
	last      digest.Digest
	output    []byte // not yet printed
	announced bool   // its "Step ..." line was printed
	started   bool
	ended     bool // all of its output was printed
}

func newProgress(steps []step, names stages) *progress {
	p := &progress{steps: steps, stages: names, current: -1, byID: map[digest.Digest]int{}}
	for range steps {
		p.work = append(p.work, &stepState{parts: map[digest.Digest]*client.Vertex{}})
	}
	return p
}

// next returns the text for what happened.
func (p *progress) next(s *client.SolveStatus) string {
	for _, v := range s.Vertexes {
		p.vertex(v)
	}
	for _, l := range s.Logs {
		if i, ok := p.byID[l.Vertex]; ok {
			p.work[i].output = append(p.work[i].output, l.Data...)
		}
	}
	var out strings.Builder
	for p.writeCurrent(&out) {
	}
	return out.String()
}

// pulls returns the pull progress of the current step's base image.
func (p *progress) pulls(s *client.SolveStatus) []message {
	var out []message
	for _, v := range s.Statuses {
		if i, ok := p.byID[v.Vertex]; !ok || i != p.current || v.Total == 0 {
			continue
		}
		m := message{Status: "Downloading", ID: short(v.ID), Progress: &progressDetail{Current: v.Current, Total: v.Total}}
		if v.Completed != nil {
			m = message{Status: "Pull complete", ID: short(v.ID)}
		}
		out = append(out, m)
	}
	return out
}

func (p *progress) vertex(v *client.Vertex) {
	i, known := p.byID[v.Digest]
	if !known {
		where, ok := placeOf(v.Name)
		if !ok {
			return // the builder's own work
		}
		if i = p.find(where); i < 0 {
			return
		}
		p.byID[v.Digest] = i
	}
	w := p.work[i]
	if _, known := w.parts[v.Digest]; !known {
		w.ended = false
	}
	w.parts[v.Digest], w.last = v, v.Digest
	w.started = w.started || v.Started != nil
}

// find returns the step of a place. Without a Dockerfile to read, steps come as they are reported.
func (p *progress) find(where stepRef) int {
	if len(p.stages) > 0 {
		return find(p.steps, p.stages, where)
	}
	p.steps = append(p.steps, step{text: where.text, works: true, nth: where.nth, of: where.of})
	p.work = append(p.work, &stepState{parts: map[digest.Digest]*client.Vertex{}})
	return len(p.steps) - 1
}

// writeCurrent prints the current step's output and reports whether it moved to another.
func (p *progress) writeCurrent(out *strings.Builder) bool {
	if p.current < 0 {
		for i, w := range p.work {
			if w.started && !w.ended {
				p.current = i
				break
			}
		}
		if p.current < 0 {
			return false
		}
		if !p.work[p.current].announced {
			p.headlines(out, p.current)
		}
	}
	w := p.work[p.current]
	done := w.done()
	w.flush(out, done)
	if !done {
		return false
	}
	w.end(out)
	w.ended = true
	p.current = -1
	return true
}

// headlines writes the line of step i, after those before it that only change
// the configuration and have their turn.
func (p *progress) headlines(out *strings.Builder, i int) {
	seen, waits := map[int]bool{-1: true, p.steps[i].stage: true}, map[int]bool{} // stages
	for j := range i {
		s, announced := &p.steps[j], p.work[j].announced
		seen[s.stage] = seen[s.stage] || announced
		switch {
		case announced:
		case s.works || p.work[j].started:
			waits[s.stage] = true
		case seen[s.stage] && !waits[s.stage]:
			p.headline(out, j)
		}
	}
	p.headline(out, i)
}

func (p *progress) headline(out *strings.Builder, i int) {
	p.work[i].announced = true
	nth, of := i+1, len(p.steps)
	if s := &p.steps[i]; s.of > 0 {
		nth, of = s.nth, s.of
	}
	fmt.Fprintf(out, "Step %d/%d : %s\n", nth, of, p.steps[i].text)
}

// finish returns what is left to say after a build that succeeded.
func (p *progress) finish() string {
	var out strings.Builder
	for _, w := range p.work {
		for _, v := range w.parts {
			if v.Completed == nil {
				v.Completed = v.Started // its end got lost with the last status
			}
		}
	}
	for p.writeCurrent(&out) {
	}
	last := len(p.stages) - 1
	seen := map[int]bool{last: true}
	for i, w := range p.work {
		seen[p.steps[i].stage] = seen[p.steps[i].stage] || w.announced
	}
	for i, w := range p.work {
		if !w.announced && !p.steps[i].works && seen[p.steps[i].stage] {
			p.headline(&out, i)
		}
	}
	return out.String()
}

func (w *stepState) done() bool {
	for _, v := range w.parts {
		if v.Started != nil && v.Completed == nil {
			return false
		}
	}
	return true
}

// flush writes the buffered output. It holds back an incomplete UTF-8 character.
func (w *stepState) flush(out *strings.Builder, all bool) {
	n := len(w.output)
	if !all {
		for back := 1; back <= utf8.UTFMax && back <= n; back++ {
			if b := w.output[n-back]; utf8.RuneStart(b) {
				if !utf8.FullRune(w.output[n-back:]) {
					n -= back
				}
				break
			}
		}
	}
	out.Write(w.output[:n])
	w.output = append([]byte(nil), w.output[n:]...)
}

// end writes how a step that is done was done: its place in the build cache
// stands where the old builder had the ID of an image.
func (w *stepState) end(out *strings.Builder) {
	cached := true
	for _, v := range w.parts {
		if v.Error != "" {
			return
		}
		cached = cached && v.Cached
	}
	if cached {
		out.WriteString(" ---> Using cache\n")
	}
	out.WriteString(" ---> " + short(w.last.String()) + "\n")
}

// short is an ID as people know it.
func short(id string) string {
	_, hex, ok := strings.Cut(id, ":")
	if !ok {
		hex = id
	}
	return hex[:min(12, len(hex))]
}
