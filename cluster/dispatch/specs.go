package dispatch

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"runtime"
	"sync"
	"weak"

	"github.com/dhow-project/dhow/stack"
)

// spec is the value of a record in the specs table: immutable content that
// tasks refer to by its hash. Its JSON is not kept, because encoding/json takes
// about as long to validate a RawMessage as to encode the value again.
type spec struct {
	Ref   string `json:"ref"`
	Kind  string `json:"kind"`
	Value any    `json:"data"`
	size  int    // of Value as JSON
}

// Kinds of specs, with the types of their values.
const (
	serviceSpec = "service" // *stack.Service
	stackSpec   = "stack"   // *stack.Stack
	configSpec  = "config"  // []byte
	secretSpec  = "secret"  // []byte
)

func (s *spec) UnmarshalJSON(data []byte) error {
	raw, err := unmarshal[struct {
		Ref, Kind string
		Data      json.RawMessage
	}](data)
	if err != nil {
		return err
	}
	s.Ref, s.Kind = raw.Ref, raw.Kind
	switch s.Kind {
	case serviceSpec:
		s.Value, err = unmarshal[*stack.Service](raw.Data)
	case stackSpec:
		s.Value, err = unmarshal[*stack.Stack](raw.Data)
	case configSpec, secretSpec:
		s.Value, err = unmarshal[[]byte](raw.Data)
	default:
		err = fmt.Errorf("kind %q is not known", s.Kind)
	}
	if err != nil {
		return fmt.Errorf("spec %q: %w", s.Ref, err)
	}
	return nil
}

// specCache hashes a spec once for all nodes. The state never changes a value
// in place, so its address identifies its content. An entry lives as long as
// some table holds its spec.
type specCache struct {
	secretKey []byte   // a plain hash would let a short secret be guessed
	specs     sync.Map // specAddress to weak.Pointer[spec]
}

type specAddress struct {
	kind    string
	pointer any
	length  int // of a config or secret
}

func newSpecCache() *specCache { return &specCache{secretKey: []byte(rand.Text())} }

func (c *specCache) get(kind string, value any) (*spec, error) {
	at := specAddress{kind: kind, pointer: value}
	if data, ok := value.([]byte); ok {
		if len(data) == 0 {
			return c.hash(kind, []byte{})
		}
		at.pointer, at.length = &data[0], len(data)
	}
	if entry, ok := c.specs.Load(at); ok {
		if s := entry.(weak.Pointer[spec]).Value(); s != nil {
			return s, nil
		}
	}
	s, err := c.hash(kind, value)
	if err != nil {
		return nil, err
	}
	entry := weak.Make(s)
	c.specs.Store(at, entry)
	runtime.AddCleanup(s, func(at specAddress) { c.specs.CompareAndDelete(at, entry) }, at)
	return s, nil
}

func (c *specCache) hash(kind string, value any) (*spec, error) {
	data, err := json.Marshal(value)
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", kind, err)
	}
	h := sha256.New()
	if kind == secretSpec {
		h = hmac.New(sha256.New, c.secretKey)
	}
	h.Write(data)
	return &spec{kind[:3] + base64.RawURLEncoding.EncodeToString(h.Sum(nil)[:16]), kind, value, len(data)}, nil
}
