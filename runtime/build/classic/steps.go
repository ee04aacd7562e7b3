package classic

import (
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"

	"github.com/moby/buildkit/frontend/dockerfile/parser"
)

// step is one instruction of a Dockerfile.
type step struct {
	stage int    // -1: before the first FROM
	word  string // the instruction, in capitals
	text  string // as written, on one line
	works bool   // BuildKit tells its progress; others only change the image's configuration

	nth, of int // of a Dockerfile that is not here, as BuildKit counts
}

// stages are the names by which BuildKit's progress calls the stages.
type stages []string

// steps reads a Dockerfile. What BuildKit will refuse, or this does not know, gives no steps: then its progress names them.
func steps(dockerfile io.Reader) ([]step, stages) {
	parsed, err := parser.Parse(dockerfile)
	if err != nil {
		return nil, nil
	}
	var out []step
	var names stages
	for _, n := range parsed.AST.Children {
		word := strings.ToUpper(n.Value)
		s := step{word: word, text: strings.Join(strings.Fields(n.Original), " ")}
		switch word {
		case "FROM":
			name := fmt.Sprintf("stage-%d", len(names))
			if n.Next != nil && n.Next.Next != nil && strings.EqualFold(n.Next.Next.Value, "as") && n.Next.Next.Next != nil {
				name = strings.ToLower(n.Next.Next.Next.Value)
			}
			names = append(names, name)
		case "RUN", "COPY", "ADD", "WORKDIR":
			s.works = true
		}
		s.stage = len(names) - 1
		out = append(out, s)
	}
	return out, names
}

// stepRef is where BuildKit's progress says that a piece of work belongs.
type stepRef struct {
	stage     string // "": the only one
	nth, of   int
	text      string
	triggered bool // an ONBUILD of the base image
}

// stepRefPattern matches "[linux/amd64 build 2/4] RUN make".
var stepRefPattern = regexp.MustCompile(`^\[(?:.*?([^ \]]+) )? *(\d+)/(\d+)\] (.*)$`)

func placeOf(name string) (stepRef, bool) {
	m := stepRefPattern.FindStringSubmatch(name)
	if m == nil {
		return stepRef{}, false
	}
	p := stepRef{stage: m[1], text: m[4]}
	p.nth, _ = strconv.Atoi(m[2]) // digits
	p.of, _ = strconv.Atoi(m[3])
	p.text, p.triggered = strings.CutPrefix(p.text, "ONBUILD ")
	return p, true
}

// find returns the index of the step that p tells of, or -1.
func find(steps []step, names stages, p stepRef) int {
	stage := 0
	for i, name := range names {
		if name == p.stage {
			stage = i
		}
	}
	var mine []int // steps of this stage that BuildKit tells of
	from := -1
	for i, s := range steps {
		if s.stage == stage && s.word == "FROM" {
			from = i
		}
		if s.stage == stage && s.works {
			mine = append(mine, i)
		}
	}
	word, _, _ := strings.Cut(p.text, " ")
	if word == "FROM" || p.triggered {
		return from
	}
	// Counted from the end: what is before the first step is the base image's.
	at := len(mine) - 1 - (p.of - p.nth)
	if at < 0 || at >= len(mine) {
		return from
	}
	for _, i := range append([]int{mine[at]}, mine[at:]...) {
		if steps[i].word == word || word == "LINK" {
			return i
		}
	}
	return mine[at]
}
