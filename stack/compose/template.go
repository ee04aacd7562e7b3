package compose

import (
	"errors"
	"fmt"
	"strings"
)

// maxNested bounds how deep defaults of variables lie in one another.
const maxNested = 50

// expander replaces variables in text, as Compose does: $NAME, ${NAME},
// ${NAME:-default}, ${NAME:?reason}, ${NAME:+instead}, each also without the
// colon, when an empty value is one too; $$ is a plain $. compose-go's own does
// not say which variables lack a value, logs some of them, and takes the square
// of the time for what lies in one another.
type expander struct {
	lookup func(name string) (value string, ok bool)
	unset  func(name string) // hears of variables that count as empty; may be nil
}

func (x expander) expand(text string) (string, error) { return x.inside(text, 0) }

func (x expander) inside(text string, depth int) (string, error) {
	if depth > maxNested {
		return "", fmt.Errorf("variables lie more than %d deep in one another", maxNested)
	}
	i := strings.IndexByte(text, '$')
	if i < 0 {
		return text, nil
	}
	var b strings.Builder
	for ; i >= 0; i = strings.IndexByte(text, '$') {
		b.WriteString(text[:i])
		text = text[i+1:]
		name := variableName(text)
		switch {
		case strings.HasPrefix(text, "$"):
			b.WriteByte('$')
			text = text[1:]
		case strings.HasPrefix(text, "{"):
			value, rest, err := x.braced(text[1:], depth)
			if err != nil {
				return "", err
			}
			b.WriteString(value)
			text = rest
		case name == "":
			b.WriteByte('$') // of a price, or of a shell's $1
		default:
			b.WriteString(x.value(name))
			text = text[len(name):]
		}
	}
	b.WriteString(text)
	return b.String(), nil
}

func (x expander) value(name string) string {
	value, ok := x.lookup(name)
	if !ok && x.unset != nil {
		x.unset(name)
	}
	return value
}

var errBraces = errors.New("a variable is written as ${NAME}, ${NAME:-default}, ${NAME:?reason} or ${NAME:+instead}; for a plain $ write $$")

// braced reads what follows "${".
func (x expander) braced(text string, depth int) (value, rest string, err error) {
	name := variableName(text)
	end := closingBrace(text)
	if name == "" || end < 0 {
		return "", "", errBraces
	}
	inner, rest := text[len(name):end], text[end+1:]
	if inner == "" {
		return x.value(name), rest, nil
	}
	orEmpty := inner[0] == ':'
	inner = strings.TrimPrefix(inner, ":")
	if inner == "" {
		return "", "", errBraces
	}
	value, ok := x.lookup(name)
	ok = ok && (!orEmpty || value != "")
	switch op, word := inner[0], inner[1:]; {
	case op == '-' && !ok, op == '+' && ok:
		value, err = x.inside(word, depth+1)
	case op == '?' && !ok:
		if word, err = x.inside(word, depth+1); err != nil {
			return "", "", err
		}
		if word != "" {
			word = ": " + word
		}
		return "", "", fmt.Errorf("variable %s is required%s", name, word)
	case op != '-' && op != '+' && op != '?':
		return "", "", errBraces
	}
	return value, rest, err
}

// variableName is the name that text starts with, "" when it starts with none.
func variableName(text string) string {
	for i := range len(text) {
		c := text[i] | 0x20 // lower case
		if c >= 'a' && c <= 'z' || text[i] == '_' || i > 0 && text[i] >= '0' && text[i] <= '9' {
			continue
		}
		return text[:i]
	}
	return text
}

// closingBrace is where the variable that text is inside of ends. Braces in a
// default come in pairs; where they do not, the last one counts.
func closingBrace(text string) int {
	open := 1
	for i := range len(text) {
		switch text[i] {
		case '{':
			open++
		case '}':
			open--
			if open == 0 {
				return i
			}
		}
	}
	return strings.LastIndexByte(text, '}')
}
