package main

import (
	"fmt"
	"io"

	"github.com/dhow-project/dhow/internal/plain"
)

// say prints for people. What it is given may be text of others: names, paths,
// errors, what a container printed. None of that steers the terminal.
func say(w io.Writer, format string, args ...any) {
	fmt.Fprint(w, plain.Text(fmt.Sprintf(format, args...)))
}

// suffix returns sep and s, or nothing if s is empty.
func suffix(sep, s string) string {
	if s == "" {
		return ""
	}
	return sep + s
}
