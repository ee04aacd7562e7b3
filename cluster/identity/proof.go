package identity

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"fmt"

	"github.com/dhow-project/dhow/runtime"
)

// Proof ties a certificate request to a node whose certificate is too old for a
// handshake. It says who asks, and grants nothing without a join token.
type Proof struct {
	Cluster     string `json:"cluster"`     // ID; not verified, it only selects the advice in a refusal
	Certificate []byte `json:"certificate"` // PEM, with intermediates
	Signature   []byte `json:"signature"`   // of the request, by the certificate's key
}

// Prove signs a certificate request with this node's present key.
func (s *Store) Prove(csr []byte) (Proof, error) {
	m := s.cur.Load()
	if m.leaf == nil {
		return Proof{}, ErrNoCertificate
	}
	signature, err := ecdsa.SignASN1(rand.Reader, m.key, proofDigest(csr))
	return Proof{Cluster: m.peer.Cluster, Certificate: certPEM(m.chain...), Signature: signature}, err
}

// Verify returns the node that signed csr, however long ago its certificate expired.
func (p Proof) Verify(csr, rootsPEM []byte) (Peer, error) {
	roots, err := parseRoots(rootsPEM)
	if err != nil {
		return Peer{}, err
	}
	chain, err := parseCerts(p.Certificate)
	if err != nil {
		return Peer{}, err
	}
	peer, err := newTrust(roots).verify(chain, x509.ExtKeyUsageClientAuth)
	if err != nil {
		return Peer{}, err
	}
	key, ok := chain[0].PublicKey.(*ecdsa.PublicKey)
	if !ok || !ecdsa.VerifyASN1(key, proofDigest(csr), p.Signature) {
		return Peer{}, fmt.Errorf("%w: the request is not signed by node %s", runtime.ErrForbidden, peer.Node)
	}
	return peer, nil
}

// proofDigest has a prefix, so that no signature from a handshake can serve as a proof.
func proofDigest(csr []byte) []byte {
	sum := sha256.Sum256(append([]byte("dhow certificate renewal\x00"), csr...))
	return sum[:]
}
