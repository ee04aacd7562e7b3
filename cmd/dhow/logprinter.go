package main

import (
	"bytes"
	"fmt"
	"io"
	"strings"

	"github.com/dhow-project/dhow/api/follow"
)

// logStyle holds the flags that format the output of containers.
type logStyle struct{ noPrefix, noColor, timestamps bool }

// palette has colours that are readable on dark and on light terminals.
var palette = []int{36, 33, 32, 35, 34, 96, 93, 92, 95, 94}

// logPrinter writes the lines of several containers, each after its container's name.
type logPrinter struct {
	logStyle
	out io.Writer
	buf []byte

	unfinished logSource         // the stream whose line has no end yet; zero: none
	width      int               // of the longest name
	colours    map[string]int    // by service, assigned in order of appearance
	hosts      map[string]string // by short name: the node of the first container with that name
	ambiguous  map[string]bool   // short names that occur on several nodes
}

type logSource struct{ container, stream string }

func newLogPrinter(out io.Writer, style logStyle) *logPrinter {
	return &logPrinter{logStyle: style, out: out, colours: map[string]int{}, hosts: map[string]string{}, ambiguous: map[string]bool{}}
}

// shortName is the container's name without its stack: "web-1".
func shortName(ct *follow.Container) string { return strings.TrimPrefix(ct.Name(), ct.Stack()+"-") }

// name returns "web-1", or "web-1@n3" if that name occurs on several nodes.
func (p *logPrinter) name(ct *follow.Container) string {
	name := shortName(ct)
	if p.ambiguous[name] {
		return name + "@" + ct.Node.Hostname
	}
	return name
}

// add makes room for a container's name and gives its service a colour.
func (p *logPrinter) add(ct *follow.Container) {
	name := shortName(ct)
	if first, known := p.hosts[name]; !known {
		p.hosts[name] = ct.Node.Hostname
	} else if first != ct.Node.Hostname {
		p.ambiguous[name] = true
		p.width = max(p.width, len(name)+1+len(first))
	}
	p.width = max(p.width, len(p.name(ct)))
	if _, ok := p.colours[ct.Service()]; !ok {
		p.colours[ct.Service()] = palette[len(p.colours)%len(palette)]
	}
}

// print writes a line or a piece of one. It first ends an unfinished line of another stream.
func (p *logPrinter) print(l follow.Line) error {
	source := logSource{l.Container.ID, l.Stream}
	out := p.buf[:0]
	if !l.Continued || p.unfinished != source {
		if p.unfinished != (logSource{}) {
			out = append(out, '\n')
		}
		out = p.appendPrefix(out, l.Container)
	}
	if p.timestamps {
		out = append(out, l.Stamp...)
	}
	out = append(out, l.Text...)
	p.unfinished = logSource{}
	switch {
	case bytes.HasSuffix(l.Text, []byte("\n")):
	case l.Final && !p.noPrefix:
		out = append(out, '\n')
	default:
		p.unfinished = source
	}
	p.buf = out
	_, err := p.out.Write(out)
	return err
}

func (p *logPrinter) appendPrefix(out []byte, ct *follow.Container) []byte {
	switch {
	case p.noPrefix:
		return out
	case p.noColor:
		return fmt.Appendf(out, "%-*s  | ", p.width, p.name(ct))
	}
	return fmt.Appendf(out, "\x1b[%dm%-*s  | \x1b[0m", p.colours[ct.Service()], p.width, p.name(ct))
}
