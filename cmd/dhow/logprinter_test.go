package main

import (
	"bytes"
	"testing"

	"github.com/moby/moby/api/types/container"

	"github.com/dhow-project/dhow/api/follow"
)

// Nothing is put between the pieces of a long line, unless another container
// prints meanwhile.
func TestLongLinesAreNotBroken(t *testing.T) {
	a := &follow.Container{Summary: container.Summary{ID: "1", Names: []string{"/a"}}}
	b := &follow.Container{Summary: container.Summary{ID: "2", Names: []string{"/b"}}}
	lines := []follow.Line{
		{Container: a, Stamp: []byte("T1 "), Text: []byte("lo")},
		{Container: a, Text: []byte("ng"), Continued: true},
		{Container: a, Text: []byte("end\n"), Continued: true},
		{Container: a, Stamp: []byte("T2 "), Text: []byte("short\n")},
		{Container: a, Stamp: []byte("T3 "), Text: []byte("long")},
		{Container: b, Stamp: []byte("T4 "), Text: []byte("between\n")},
		{Container: a, Text: []byte("rest"), Continued: true, Final: true},
	}
	for style, want := range map[logStyle]string{
		{noColor: true}:                    "a  | longend\na  | short\na  | long\nb  | between\na  | rest\n",
		{noPrefix: true}:                   "longend\nshort\nlong\nbetween\nrest",
		{noPrefix: true, timestamps: true}: "T1 longend\nT2 short\nT3 long\nT4 between\nrest",
	} {
		var out bytes.Buffer
		p := newLogPrinter(&out, style)
		p.add(a)
		p.add(b)
		for _, l := range lines {
			if err := p.print(l); err != nil {
				t.Fatal(err)
			}
		}
		if out.String() != want {
			t.Errorf("%+v: got %q, want %q", style, out.String(), want)
		}
	}
}
