package vault

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"

	"github.com/dhow-project/dhow/cluster/seal"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// sumKey is the cluster's key for sums. Without a key, a short secret could be
// guessed from its hash.
type sumKey []byte

// ensureSumKey returns the key and, if it is new, the change that stores it.
func (vt *Vault) ensureSumKey(snap *state.Snapshot) (key sumKey, store []state.Change, err error) {
	c := snap.Cluster()
	if c == nil {
		return nil, nil, fmt.Errorf("the leader has not stored the cluster's record yet: %w", runtime.ErrUnavailable)
	}
	if len(c.SumKey) > 0 {
		if key, err = vt.keys.Open(c.SumKey, AboutSums); err == nil {
			return key, nil, nil
		}
		if c.Open || !errors.Is(err, seal.ErrNoKey) {
			return nil, nil, fmt.Errorf("key of the sums of secrets: %w", err)
		}
		// A standalone node has lost its seal keys and no peer has them. It can start
		// over, because every deployment carries its contents.
		vt.log.Warn("sums of secrets are made with a new key", "error", err)
	}
	rec := *c
	key = make(sumKey, 32)
	rand.Read(key) // never fails
	if rec.SumKey, err = vt.keys.Seal(key, AboutSums); err != nil {
		return nil, nil, fmt.Errorf("key of the sums of secrets: %w", err)
	}
	return key, []state.Change{{Cluster: &rec}}, nil
}

// sum identifies a content by 32 hex digits.
func (k sumKey) sum(kind, name string, data []byte) string {
	h := hmac.New(sha256.New, k)
	_, _ = io.WriteString(h, kind+"\x00"+name+"\x00") // writing to a hash never fails
	h.Write(data)
	return hex.EncodeToString(h.Sum(nil)[:16])
}

func (k sumKey) withSum(snap *state.Snapshot, kind string, v stack.Secret) stack.Secret {
	switch {
	case v.External:
		v.Sum = externalSum(snap, kind, v.Name)
		return v
	case v.Data == nil:
		v.Data = []byte{} // nil would mean that the content was not supplied
	}
	v.Sum = k.sum(kind, v.Name, v.Data)
	return v
}

// externalSum returns the sum of a file's current content, or "" if there is no such file.
func externalSum(snap *state.Snapshot, kind, name string) string {
	if rec := recordOf(snap, kind, name); rec != nil && !rec.gone {
		return rec.spec.Sum
	}
	return ""
}

// WithSums returns s with the sums of its files. The first call in a cluster creates
// the key; newKey must then be stored in the same command as the sums.
func (vt *Vault) WithSums(snap *state.Snapshot, s stack.Stack) (_ stack.Stack, newKey []state.Change, err error) {
	if len(s.Secrets)+len(s.Configs) == 0 {
		return s, nil, nil
	}
	key, newKey, err := vt.ensureSumKey(snap)
	if err != nil {
		return s, nil, err
	}
	return EditFiles(s, func(kind string, v *stack.Secret) { *v = key.withSum(snap, kind, *v) }), newKey, nil
}

// WithExternalSums returns s with the current sums of its external files.
func WithExternalSums(snap *state.Snapshot, s stack.Stack) stack.Stack {
	return EditFiles(s, func(kind string, v *stack.Secret) {
		if v.External {
			v.Sum = externalSum(snap, kind, v.Name)
		}
	})
}

// WithStoredSums returns s with the stored sums of the files that it owns.
func WithStoredSums(snap *state.Snapshot, s stack.Stack) stack.Stack {
	return EditFiles(s, func(kind string, v *stack.Secret) {
		if rec := recordOf(snap, kind, v.Name); rec != nil && !v.External {
			v.Sum = rec.spec.Sum
		}
	})
}
