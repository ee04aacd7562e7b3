package main

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/internal/logins"
	"github.com/dhow-project/dhow/internal/marker"
	"github.com/dhow-project/dhow/internal/treewatch"
	"github.com/dhow-project/dhow/runtime"
)

// exitError ends the program with a code of its own and prints nothing.
type exitError int

func (e exitError) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// usageError is a wrong command line: exit code 2.
type usageError struct{ error }

func (e usageError) Unwrap() error { return e.error }

func usagef(format string, args ...any) error { return usageError{fmt.Errorf(format, args...)} }

// coded ends the program with a code of its own, with its message.
type coded struct {
	error
	code int
}

func (c coded) Unwrap() error { return c.error }

// startError gives an error at the start of a process the exit code that shells
// use: 127 for a command that is not there, 126 for one that cannot be run.
func startError(err error) error {
	switch {
	case err == nil:
		return nil
	case strings.Contains(err.Error(), "executable file not found"), strings.Contains(err.Error(), "no such file or directory"):
		return coded{err, 127}
	case strings.Contains(err.Error(), "permission denied"), strings.Contains(err.Error(), "is a directory"), strings.Contains(err.Error(), "exec format error"):
		return coded{err, 126}
	}
	return err
}

// hinted carries what the user may type next.
type hinted struct {
	error
	hint string
}

func (h hinted) Unwrap() error { return h.error }

// exitCode prints err with its hint and returns the program's exit code.
func (a *app) exitCode(ctx context.Context, err error) int {
	var exit exitError
	var usage usageError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &exit):
		return int(exit)
	case ctx.Err() != nil && errors.Is(err, context.Canceled):
		return 130
	}
	err = a.explainUnreachable(err)
	say(a.err, "dhow: %s\n", message(err))
	if fault := loginFault(err); fault != nil {
		say(a.err, "  your logins could not be read: %s\n", message(fault))
	}
	if hint := hintFor(err); hint != "" {
		say(a.err, "  try: %s\n", hint)
	}
	var code coded
	switch {
	case errors.As(err, &code):
		return code.code
	case errors.As(err, &usage), exclusive.MatchString(err.Error()):
		return 2
	}
	return 1
}

// explainUnreachable adds the reason if no daemon answers because its data is missing.
func (a *app) explainUnreachable(err error) error {
	var down *client.Unreachable
	if !errors.As(err, &down) {
		return err
	}
	missing := marker.DirFrom(a.getenv).CheckSocket(down.Path)
	if missing == nil {
		return err
	}
	return hinted{error: fmt.Errorf("%w\n  %w", err, missing)} // the usual hint would fail
}

var anonymous = regexp.MustCompile(`registry (\S+) denies access without credentials`)

// loginFault is why a pull that a registry has refused had no login with it; nil:
// there is none for that registry.
func loginFault(err error) error {
	m := anonymous.FindStringSubmatch(err.Error())
	if m == nil {
		return nil
	}
	_, _, fault := logins.Get(logins.Path(), m[1])
	return fault
}

// exclusive is what cobra says of flags that exclude each other.
var exclusive = regexp.MustCompile(`^if any flags in the group .*\[(.*)\] were all set$`)

// message is err's text for a person.
func message(err error) string {
	if m := exclusive.FindStringSubmatch(err.Error()); m != nil {
		return "--" + strings.ReplaceAll(m[1], " ", " and --") + " exclude each other"
	}
	lines := strings.Split(strings.TrimSpace(err.Error()), "\n")
	for i, l := range lines {
		for _, kind := range kinds {
			l = strings.TrimSuffix(l, ": "+kind.Error())
		}
		lines[i] = l
	}
	return strings.Join(lines, "\n")
}

// kinds are the errors that only sort others: their words say nothing to a person at the end of a sentence.
var kinds = []error{runtime.ErrConflict, runtime.ErrInvalid, runtime.ErrForbidden}

// hintFor is the next thing to type.
func hintFor(err error) string {
	var h hinted
	var down *client.Unreachable
	var cut *client.Cut
	var limit treewatch.LimitError
	switch {
	case errors.As(err, &h):
		return h.hint
	case errors.As(err, &limit):
		return limit.Raise()
	case errors.As(err, &down):
		return "dhow daemon --detach (as root), or name another daemon with --host or DHOW_HOST"
	case errors.As(err, &cut):
		return "the same again when the daemon runs, such as dhow up: containers go on meanwhile"
	}
	return ""
}
