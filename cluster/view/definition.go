package view

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"

	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/stack"
)

// Definition returns a copy of a stack as it was deployed. It omits the contents
// of secrets and configs, so any client may see it.
func Definition(snap *state.Snapshot, rec *state.Stack) stack.Stack {
	s := rec.Spec.Clone()
	s.Services = map[string]stack.Service{}
	for _, sv := range snap.Services(rec.Name) {
		s.Services[sv.Name] = sv.Spec.Clone()
	}
	return s
}

// Pack encodes a definition for a revision, as compressed JSON.
func Pack(s stack.Stack) ([]byte, error) {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	if err := json.NewEncoder(z).Encode(s); err != nil {
		return nil, err
	}
	if err := z.Close(); err != nil {
		return nil, err
	}
	return b.Bytes(), nil
}

// Unpack is the inverse of Pack.
func Unpack(data []byte) (s stack.Stack, err error) {
	z, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return s, err
	}
	text, err := io.ReadAll(z)
	if err != nil {
		return s, err
	}
	err = json.Unmarshal(text, &s)
	return s, err
}
