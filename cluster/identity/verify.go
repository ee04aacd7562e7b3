package identity

import (
	"crypto/x509"
	"fmt"
	"time"

	"github.com/dhow-project/dhow/runtime"
)

// trust is a set of roots, ready to verify with.
type trust struct {
	roots []*x509.Certificate
	pool  *x509.CertPool
}

func newTrust(roots []*x509.Certificate) trust {
	t := trust{roots: roots, pool: x509.NewCertPool()}
	for _, r := range roots {
		t.pool.AddCert(undated(r))
	}
	return t
}

// verify checks a chain (leaf first) as TLS peers show it, and says whom it speaks for.
// It ignores all dates; see checkExpiry.
func (t trust) verify(chain []*x509.Certificate, usage x509.ExtKeyUsage) (Peer, error) {
	if len(chain) == 0 || len(chain) > maxCerts || t.pool == nil { // a nil pool would mean the system's roots
		return Peer{}, fmt.Errorf("%w: %d certificates", runtime.ErrForbidden, len(chain))
	}
	opts := x509.VerifyOptions{
		Roots: t.pool, Intermediates: x509.NewCertPool(), CurrentTime: anyDate, KeyUsages: []x509.ExtKeyUsage{usage},
	}
	for _, c := range chain[1:] {
		opts.Intermediates.AddCert(undated(c))
	}
	if _, err := undated(chain[0]).Verify(opts); err != nil {
		return Peer{}, fmt.Errorf("%w: %w", runtime.ErrForbidden, err)
	}
	p, err := peerIn(chain[0])
	if err != nil {
		return Peer{}, fmt.Errorf("%w: %w", runtime.ErrForbidden, err)
	}
	return p, nil
}

// anyDate is the date at which chains are verified.
var anyDate = time.Unix(0, 0)

// undated returns a copy of c that is valid at anyDate, because package x509 has no
// option to skip dates. Signatures cover the raw bytes, which stay the same.
func undated(c *x509.Certificate) *x509.Certificate {
	out := *c
	out.NotBefore, out.NotAfter = anyDate, anyDate
	return &out
}

// issuerOf is the digest of the root that signed leaf, "" when that root is not in t.
func (t trust) issuerOf(leaf *x509.Certificate) string {
	for _, r := range t.roots {
		if leaf.CheckSignatureFrom(r) == nil {
			return Digest(r)
		}
	}
	return ""
}
