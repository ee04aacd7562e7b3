package main

import (
	"context"
	"io"
	"os"
	"strings"
	"sync"

	"golang.org/x/term"

	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/api/follow"
	"github.com/dhow-project/dhow/stack"
)

// app is what all commands share: the terminal, the environment and the global flags.
type app struct {
	in       io.Reader
	out, err io.Writer
	env      []string

	host       string
	files      []string
	project    string
	projectDir string
	envFiles   []string
	profiles   []string
	ansi       string // "auto", "never", "always"

	dialed  sync.Once
	cluster *follow.Cluster // nil until the first call of client; shared, so that a missing node is reported once

	warned  []string                // warnings from the last load of the files
	fetched map[string][]stack.File // published stacks, by name
}

func newApp() *app {
	return &app{in: os.Stdin, out: os.Stdout, err: os.Stderr, env: os.Environ()}
}

// getenv looks a variable up in the app's environment.
func (a *app) getenv(key string) string {
	for i := len(a.env) - 1; i >= 0; i-- {
		if k, v, _ := strings.Cut(a.env[i], "="); k == key {
			return v
		}
	}
	return ""
}

// address returns the daemon's address: --host, DHOW_HOST, or the default.
func (a *app) address() string {
	if a.host != "" {
		return a.host
	}
	if h := a.getenv("DHOW_HOST"); h != "" {
		return h
	}
	return client.DefaultHost
}

// client returns a client of the daemon without connecting to it.
func (a *app) client() (*client.Client, error) {
	c, err := client.Dial(a.address())
	if err == nil {
		a.dialed.Do(func() { a.cluster = follow.New(c, a.warnMissing) })
	}
	return c, err
}

// daemonClient returns a client, and an error if no daemon answers.
func (a *app) daemonClient(ctx context.Context) (*client.Client, error) {
	c, err := a.client()
	if err != nil {
		return nil, err
	}
	return c, c.Ping(ctx)
}

// terminal returns the file behind f when it is a terminal.
func terminal(f any) (*os.File, bool) {
	file, ok := f.(*os.File)
	return file, ok && term.IsTerminal(int(file.Fd()))
}

// input is the file of --input, or standard input when none is named.
func (a *app) input(path string) (io.ReadCloser, error) {
	if path != "" {
		return os.Open(path)
	}
	if _, tty := terminal(a.in); tty {
		return nil, usagef("standard input is a terminal: name a file with --input, or use a pipe")
	}
	return io.NopCloser(a.in), nil
}

// fancy says whether w takes colours and cursor movement.
func (a *app) fancy(w io.Writer) bool {
	switch a.ansi {
	case "never":
		return false
	case "always":
		return true
	}
	_, tty := terminal(w)
	return tty && a.getenv("NO_COLOR") == "" && a.getenv("TERM") != "dumb"
}

// width is the number of columns of the terminal behind w, or 100.
func width(w io.Writer) int {
	if f, ok := terminal(w); ok {
		if n, _, err := term.GetSize(int(f.Fd())); err == nil && n > 0 {
			return n
		}
	}
	return 100
}
