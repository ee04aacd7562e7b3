package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"

	"github.com/moby/buildkit/session"
	"github.com/moby/buildkit/session/secrets"
	"github.com/moby/buildkit/session/secrets/secretsprovider"
	"github.com/moby/buildkit/session/sshforward/sshprovider"

	"github.com/dhow-project/dhow/stack"
)

// secretValues are what RUN --mount=type=secret reads, by ID.
type secretValues map[string][]byte

// readSecrets reads them all before anything is built, so that a missing one is
// reported at once.
func readSecrets(list []stack.BuildSecret) (secretValues, error) {
	out := secretValues{}
	for _, s := range list {
		data := s.Data
		switch {
		case s.File != "":
			var err error
			if data, err = os.ReadFile(s.File); errors.Is(err, fs.ErrNotExist) {
				return nil, fmt.Errorf("secret %s: no file %s", s.ID, s.File)
			} else if err != nil {
				return nil, fmt.Errorf("secret %s: %w", s.ID, err)
			}
		case s.Env != "":
			value, ok := os.LookupEnv(s.Env)
			if !ok {
				return nil, fmt.Errorf("secret %s: variable %s is not set", s.ID, s.Env)
			}
			data = []byte(value)
		}
		if len(data) > secretsprovider.MaxSecretSize {
			return nil, fmt.Errorf("secret %s: %d bytes: at most %d are allowed", s.ID, len(data), secretsprovider.MaxSecretSize)
		}
		out[s.ID] = data
	}
	return out, nil
}

// GetSecret is what the builder asks.
func (v secretValues) GetSecret(_ context.Context, id string) ([]byte, error) {
	data, ok := v[id]
	if !ok {
		return nil, secrets.ErrNotFound
	}
	return data, nil
}

// minMasked is the shortest line of a secret that is hidden in what a build
// prints: shorter ones, such as "on", are in every other line.
const minMasked = 6

// lines are what must not be shown.
func (v secretValues) lines() [][]byte {
	var out [][]byte
	for _, id := range slices.Sorted(maps.Keys(v)) {
		for line := range bytes.Lines(v[id]) {
			if line = bytes.TrimSpace(line); len(line) >= minMasked {
				out = append(out, line)
			}
		}
	}
	return out
}

// agents lets RUN --mount=type=ssh sign with the user's keys; nil: with none.
func agents(ssh map[string]string) (session.Attachable, error) {
	if len(ssh) == 0 {
		return nil, nil
	}
	var out []sshprovider.AgentConfig
	for _, id := range slices.Sorted(maps.Keys(ssh)) {
		path := ssh[id]
		if path == "" && os.Getenv("SSH_AUTH_SOCK") == "" {
			return nil, fmt.Errorf("ssh %s: no agent is running: start one with `eval $(ssh-agent)` and `ssh-add`, or name a key", id)
		}
		one := sshprovider.AgentConfig{ID: id}
		if path != "" {
			if _, err := os.Stat(path); err != nil {
				return nil, fmt.Errorf("ssh %s: %w", id, err)
			}
			one.Paths = []string{path}
		}
		out = append(out, one)
	}
	a, err := sshprovider.NewSSHAgentProvider(out)
	if err != nil {
		return nil, fmt.Errorf("ssh: %w", err)
	}
	return a, nil
}
