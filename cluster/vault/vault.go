package vault

import (
	"fmt"
	"log/slog"

	"github.com/dhow-project/dhow/cluster/state"
)

// Sealer encrypts data so that only managers can read it. about is associated data:
// Open succeeds only with the value that was passed to Seal.
type Sealer interface {
	Seal(plain []byte, about string) ([]byte, error)
	Open(sealed []byte, about string) ([]byte, error)
}

// AboutSums is the associated data of the key for sums.
const AboutSums = "cluster/sums"

// AboutContent is the associated data of a version. The sum covers the file's name.
func AboutContent(kind, sum string) string { return kind + "/" + sum }

// AboutLogins is the associated data of a stack's registry credentials.
func AboutLogins(stackName string) string { return "stack/" + stackName + "/logins" }

// Vault seals and opens with one set of keys. It is safe for concurrent use.
type Vault struct {
	keys     Sealer
	log      *slog.Logger
	contents contentCache
	logins   loginCache
}

// New returns a Vault that uses keys.
func New(keys Sealer, log *slog.Logger) *Vault { return &Vault{keys: keys, log: log} }

// Content returns one version of a file, or the newest if sum is empty. The caller
// must not modify it.
func (vt *Vault) Content(snap *state.Snapshot, kind, name, sum string) ([]byte, bool) {
	rec := recordOf(snap, kind, name)
	if rec == nil {
		return nil, false
	}
	if sum == "" {
		sum = rec.spec.Sum
	}
	if sum == "" { // an older release stored it unsealed
		return rec.spec.Data, !rec.gone
	}
	sealed, ok := rec.version(sum)
	if !ok {
		return nil, false
	}
	about := AboutContent(kind, sum)
	if data, ok := vt.contents.get(about); ok {
		return data, true
	}
	data, err := vt.keys.Open(sealed, about)
	if err != nil {
		vt.log.Error("a content cannot be opened", "kind", kind, "name", name, "error", err)
		return nil, false
	}
	return vt.contents.put(about, data), true
}

// SealPlaintext seals the contents that an older release stored unencrypted.
func (vt *Vault) SealPlaintext(snap *state.Snapshot) ([]state.Change, error) {
	var plain []*record
	for _, s := range snap.Stacks() {
		for _, r := range recordsOf(snap, s.Name) {
			if len(r.versions) == 0 {
				plain = append(plain, r)
			}
		}
	}
	if len(plain) == 0 {
		return nil, nil
	}
	key, changes, err := vt.ensureSumKey(snap)
	if err != nil {
		return nil, err
	}
	for _, r := range plain {
		spec := key.withSum(snap, r.kind, r.spec)
		sealed, err := vt.addVersion(nil, r.stack, File{r.kind, spec.Key, spec}, nil)
		if err != nil {
			return nil, fmt.Errorf("%s %s: %w", r.kind, r.name, err)
		}
		changes = append(changes, sealed.store())
	}
	return changes, nil
}
