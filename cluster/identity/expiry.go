package identity

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"time"

	"github.com/dhow-project/dhow/runtime"
)

// ErrExpired means that a peer's certificate has passed every check but that of its age.
var ErrExpired = fmt.Errorf("%w: expired", runtime.ErrForbidden)

// CurrentKeys tells the store which key each node uses, as a KeyDigest; "" means that
// it is unknown. The function is called during handshakes and must not block.
func CurrentKeys(of func(node string) string) Option { return func(s *Store) { s.currentKey = of } }

// KeyDigest identifies the key of this node's certificate; "" without certificate.
func (s *Store) KeyDigest() string {
	if m := s.cur.Load(); m.leaf != nil {
		return keyDigest(m.leaf.RawSubjectPublicKeyInfo)
	}
	return ""
}

func keyDigest(publicKeyInfo []byte) string {
	sum := sha256.Sum256(publicKeyInfo)
	return hex.EncodeToString(sum[:])
}

// checkExpiry decides whether a peer's verified certificate is too old. Expiry retires
// the keys that a node has replaced. It must not lock out a node that was switched
// off, or split the cluster when a clock is wrong (ADR 31).
func (m *material) checkExpiry(leaf *x509.Certificate, now time.Time, currentKey func(node string) string) error {
	switch {
	case !now.After(leaf.NotAfter):
		return nil
	case now.After(m.leaf.NotAfter) && !issuedAt(m.leaf).After(leaf.NotAfter):
		// This node was off too, or its clock is ahead. The last date that the
		// authority has confirmed to it is that of its own certificate.
		return nil
	case currentKey(leaf.Subject.CommonName) == keyDigest(leaf.RawSubjectPublicKeyInfo) && !m.fromReplacedRoot(leaf):
		return nil
	}
	return expiredError(leaf, now)
}

// fromReplacedRoot reports whether a rotation has replaced the root that signed leaf.
func (t trust) fromReplacedRoot(leaf *x509.Certificate) bool {
	issuer := t.issuerOf(leaf)
	return issuer != "" && issuer != Digest(t.roots[len(t.roots)-1])
}

func issuedAt(c *x509.Certificate) time.Time { return c.NotBefore.Add(Backdate) }

func expiredError(leaf *x509.Certificate, now time.Time) error {
	return fmt.Errorf("%w: the certificate of node %s ended at %s, and this machine's clock says %s: check the clocks, and `dhow info` on that node",
		ErrExpired, leaf.Subject.CommonName, leaf.NotAfter.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
}
