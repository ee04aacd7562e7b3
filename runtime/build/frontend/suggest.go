package frontend

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/agext/levenshtein"
	"github.com/moby/buildkit/frontend/dockerfile/command"
	"github.com/moby/buildkit/frontend/dockerfile/instructions"
)

// suggestion is what BuildKit appends to the error of an unknown instruction.
var suggestion = regexp.MustCompile(`\(did you mean \w+\?\)`)

// fixSuggestion improves the hint for an unknown instruction. BuildKit picks any of
// the equally close candidates, such as ENV for RNU.
func fixSuggestion(err error) error {
	var unknown *instructions.UnknownInstructionError
	if !errors.As(err, &unknown) {
		return err
	}
	text := suggestion.ReplaceAllLiteralString(err.Error(), "(did you mean "+nearest(unknown.Instruction)+"?)")
	return &rewordedError{error: err, text: text}
}

// rewordedError changes an error's message and keeps the error for unwrapping.
type rewordedError struct {
	error
	text string
}

func (s *rewordedError) Error() string { return s.text }
func (s *rewordedError) Unwrap() error { return s.error }

// nearest returns the instruction with the smallest edit distance. Reordered letters
// cost less than other edits.
func nearest(word string) string {
	word = strings.ToLower(word)
	best, least := "", 0
	for _, name := range slices.Sorted(maps.Keys(command.Commands)) {
		far := 2 * levenshtein.Distance(word, name, nil)
		if sorted(word) == sorted(name) {
			far--
		}
		if best == "" || far < least {
			best, least = name, far
		}
	}
	return strings.ToUpper(best)
}

func sorted(word string) string {
	letters := []byte(word)
	slices.Sort(letters)
	return string(letters)
}
