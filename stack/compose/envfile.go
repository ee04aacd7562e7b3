package compose

import (
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// lookup gives the value of a variable from around a file.
type lookup = func(name string) (value string, ok bool)

// readText reads a text file that a user named, or a pipe: a shell's
// <(decrypt x.env) is one. What is wrong with it is an Error with file and line.
func (s *settings) readText(file string, limit int) (string, error) {
	data, err := readUpTo(file, limit)
	if err == nil {
		data, err = decodeText(data)
	}
	if err != nil {
		e := &Error{File: s.display(file), Msg: s.cause(file, err)}
		if os.IsNotExist(err) {
			e.kind = os.ErrNotExist
		}
		var bad *badText
		if asErr(err, &bad) {
			e.Line = bad.line
		}
		return "", e
	}
	return string(data), nil
}

func readUpTo(file string, limit int) ([]byte, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, int64(limit)+1))
	if err == nil && len(data) > limit {
		err = fmt.Errorf("is larger than %d KiB", limit>>10)
	}
	return data, err
}

// readEnvFiles puts what files of variables say under env; later files win over earlier ones.
func (s *settings) readEnvFiles(files []string, env map[string]string) (map[string]string, error) {
	vars := map[string]string{}
	for _, file := range files {
		if err := s.readEnvFile(file, "", vars, among(env, vars)); err != nil {
			return nil, err
		}
	}
	maps.Copy(vars, env)
	return vars, nil
}

// among looks a name up in one map after the other.
func among(envs ...map[string]string) lookup {
	return func(name string) (string, bool) {
		for _, env := range envs {
			if value, ok := env[name]; ok {
				return value, true
			}
		}
		return "", false
	}
}

// readEnvFile adds the variables of one file to vars. Around it is where
// variables come from that it mentions, or names without a value.
func (s *settings) readEnvFile(file, format string, vars map[string]string, around lookup) error {
	text, err := s.readText(file, maxFile)
	if err != nil {
		return err
	}
	return s.parseEnv(file, text, format, vars, around)
}

// parseEnv is readEnvFile for a text that is here.
func (s *settings) parseEnv(file, text, format string, vars map[string]string, around lookup) (err error) {
	p := envParser{text: text, line: 1, vars: vars, expander: expander{lookup: around}}
	p.unset = func(name string) {
		s.warnOnce(&Error{File: s.display(file), Line: p.line, Msg: emptyVariable(name)})
	}
	switch format {
	case "":
		err = p.parse()
	case "raw":
		err = p.parseRaw()
	default:
		return fmt.Errorf("format %q is not known; leave it out, or use raw", format)
	}
	if err != nil {
		return &Error{File: s.display(file), Line: p.line, Msg: err.Error()}
	}
	return nil
}

func (s *settings) warnOnce(w *Error) {
	if text := w.Error(); !slices.Contains(s.warn, text) {
		s.warn = append(s.warn, text)
	}
}

// envParser reads a file of variables, by the rules that Compose has for it.
// Its errors do not repeat the file's text: that may be a password.
type envParser struct {
	expander
	text string // what is left
	line int    // of the statement that is read
	vars map[string]string
}

func (p *envParser) parse() error {
	for p.text != "" {
		line, rest, more := strings.Cut(p.text, "\n")
		line = strings.TrimLeftFunc(line, unicode.IsSpace)
		if line != "" && line[0] != '#' {
			if err := p.statement(line, rest); err != nil {
				return err
			}
			continue
		}
		p.text = rest
		if more {
			p.line++
		}
	}
	return nil
}

// statement reads NAME=VALUE, or NAME alone: that is passed on from outside.
func (p *envParser) statement(line, rest string) error {
	if after, ok := strings.CutPrefix(line, "export"); ok && strings.TrimLeft(after, " \t") != after {
		line = strings.TrimLeft(after, " \t")
	}
	i := strings.IndexAny(line, "=:")
	name := line
	if i >= 0 {
		name = line[:i]
	}
	name = strings.TrimRightFunc(name, unicode.IsSpace)
	switch {
	case !isEnvName(name) && i < 0:
		return fmt.Errorf("is not NAME=VALUE; a value of several lines stands in quotes")
	case !isEnvName(name):
		return fmt.Errorf("the text before %c is no name of a variable: letters, digits, _, . and - make one", line[i])
	case i < 0:
		if value, ok := p.lookup(name); ok {
			p.vars[name] = value
		}
		p.next(rest)
		return nil
	}
	value := strings.TrimLeftFunc(line[i+1:], unicode.IsSpace)
	if value != "" && (value[0] == '"' || value[0] == '\'') {
		start := len(p.text) - len(rest) - len(value)
		if rest != "" || strings.HasSuffix(p.text, "\n") {
			start--
		}
		return p.quoted(name, p.text[start:])
	}
	value, _, _ = strings.Cut(value, " #")
	value, err := p.expand(strings.TrimRightFunc(value, unicode.IsSpace))
	p.vars[name] = value
	if err == nil {
		p.next(rest)
	}
	return err
}

func (p *envParser) next(rest string) { p.text, p.line = rest, p.line+1 }

// quoted reads a value in quotes, which may have several lines.
func (p *envParser) quoted(name, text string) error {
	quote, value := text[0], []byte{}
	i := 1
	for ; i < len(text) && text[i] != quote; i++ {
		if text[i] == '\\' && i+1 < len(text) {
			i++
			if text[i] != quote {
				value = append(value, '\\')
			}
		}
		value = append(value, text[i])
	}
	if i >= len(text) {
		return fmt.Errorf("the quote %c is not closed", quote)
	}
	p.text = text[i+1:]
	rest, _, _ := strings.Cut(p.text, "\n")
	word := strings.TrimSpace(rest)
	// NAME="a" OTHER="b" are two statements; a word alone would be lost.
	if word != "" && word[0] != '#' && (rest == strings.TrimLeft(rest, " \t") || !strings.ContainsAny(word, "=:")) {
		return fmt.Errorf("text follows the closing quote %c", quote)
	}
	p.vars[name] = string(value)
	if quote == '"' {
		expanded, err := p.expand(unescape(string(value)))
		if err != nil {
			return err
		}
		p.vars[name] = expanded
	}
	p.line += strings.Count(text[:i], "\n")
	return nil
}

// isEnvName says which names a file can give. Dots, dashes and brackets are no
// shell's, but those of settings that programs read from their environment.
func isEnvName(name string) bool {
	for _, r := range name {
		if !unicode.IsLetter(r) && !unicode.IsNumber(r) && !strings.ContainsRune("_.-[]", r) {
			return false
		}
	}
	return name != ""
}

var escapes = map[byte]string{'a': "\a", 'b': "\b", 'f': "\f", 'n': "\n", 'r': "\r", 't': "\t", 'v': "\v", '"': `"`, '\\': `\`, '$': "$$"}

// unescape replaces the escapes of a value in double quotes; others stay as they are.
func unescape(text string) string {
	var b strings.Builder
	for i := 0; i < len(text); i++ {
		if text[i] != '\\' || i+1 == len(text) {
			b.WriteByte(text[i])
			continue
		}
		if by, ok := escapes[text[i+1]]; ok {
			b.WriteString(by)
			i++
			continue
		}
		if text[i+1] == '0' && i+5 <= len(text) { // \0101 is A
			if n, err := strconv.ParseUint(text[i+2:i+5], 8, 8); err == nil {
				b.WriteRune(rune(n))
				i += 4
				continue
			}
		}
		b.WriteByte('\\')
	}
	return b.String()
}

// parseRaw reads lines as they are, as `docker run --env-file` does: quotes, $
// and # are part of the value.
func (p *envParser) parseRaw() error {
	for ; p.text != ""; p.line++ {
		var line string
		line, p.text, _ = strings.Cut(p.text, "\n")
		line = strings.TrimLeftFunc(line, unicode.IsSpace)
		if line == "" || line[0] == '#' {
			continue
		}
		name, value, given := strings.Cut(line, "=")
		if name == "" || strings.ContainsFunc(name, unicode.IsSpace) {
			return fmt.Errorf("is not NAME=VALUE")
		}
		if !given {
			if value, given = p.lookup(name); !given {
				continue
			}
		}
		p.vars[name] = value
	}
	return nil
}
