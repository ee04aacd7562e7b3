package identity

import (
	"errors"
	"testing"
	"time"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

const year = 365 * 24 * time.Hour

var n2 = Peer{"n2", "c1", stack.RoleWorker}

func TestExpiryRetiresReplacedKeysOnly(t *testing.T) {
	for name, c := range map[string]struct {
		clock, own, peer time.Duration // from start: the verifier's clock, and when the certificates were issued
		current, rotated bool
		refused          bool
	}{
		"the peer was off":                        {peer: -year, current: true},
		"a replaced key, or a removed node":       {peer: -year, refused: true},
		"the peer was off during a rotation":      {peer: -year, current: true, rotated: true, refused: true},
		"both were off, or the clock is ahead":    {clock: year},
		"a key that expired before both were off": {clock: year, peer: -year, refused: true},
		"the clock is decades behind":             {clock: -55 * year},
		"the clock is beyond the root's end":      {clock: 30 * year},
		"the signer's clock was ahead":            {peer: year},
	} {
		t.Run(name, func(t *testing.T) {
			ca := mustCA(t, "c1")
			verifier, peer := mustStore(t, at(start.Add(c.clock))), mustStore(t, at(start))
			enroll(t, peer, ca, n2, DefaultValidity, start.Add(c.peer))
			if c.rotated {
				var err error
				if ca, err = ca.Rotate(start); err != nil {
					t.Fatal(err)
				}
			}
			enroll(t, verifier, ca, n1, DefaultValidity, start.Add(c.own))
			if c.current {
				verifier.currentKey = func(string) string { return peer.KeyDigest() }
			}
			asServer, _ := handshake(t, verifier.ServerTLS("x"), peer.ClientTLS("n1", "x"))
			_, asClient := handshake(t, peer.ServerTLS("x"), verifier.ClientTLS("n2", "x"))
			if (asServer != nil) != c.refused || (asClient != nil) != c.refused {
				t.Errorf("as server: %v; as client: %v", asServer, asClient)
			}
		})
	}
}

func TestARootMadeByAWrongClockKeepsSigning(t *testing.T) {
	for _, wrong := range []time.Time{time.Unix(0, 0), start.Add(year)} {
		ca, err := NewCA("c1", wrong)
		if err != nil {
			t.Fatal(err)
		}
		s := mustStore(t, at(start))
		enroll(t, s, ca, n1, DefaultValidity, wrong)
		if left := s.UntilRenewal(start); left != 0 {
			t.Errorf("a certificate of %s is renewed in %s", wrong, left)
		}
		enroll(t, s, ca, n1, DefaultValidity, start)
		if !s.Expiry().Equal(start.Add(DefaultValidity)) || s.UntilRenewal(start) < DefaultValidity/2 {
			t.Errorf("root of %s: expires %s, renewed in %s", wrong, s.Expiry(), s.UntilRenewal(start))
		}
	}
}

func TestAProofHoldsForOneRequestAndOneAuthority(t *testing.T) {
	ca, s := mustCA(t, "c1"), mustStore(t, at(start))
	enroll(t, s, ca, n2, time.Hour, start.Add(-year))
	proof, err := s.Prove([]byte("request"))
	if err != nil {
		t.Fatal(err)
	}
	if who, err := proof.Verify([]byte("request"), ca.Roots); err != nil || who != n2 {
		t.Errorf("%v, %v", who, err)
	}
	if _, err := proof.Verify([]byte("another"), ca.Roots); !errors.Is(err, runtime.ErrForbidden) {
		t.Errorf("another request: %v", err)
	}
	if _, err := proof.Verify([]byte("request"), mustCA(t, "c1").Roots); !errors.Is(err, runtime.ErrForbidden) {
		t.Errorf("another authority: %v", err)
	}
	if _, err := (Proof{}).Verify([]byte("request"), ca.Roots); err == nil {
		t.Error("an empty proof holds")
	}
}

func TestARenewalNeedsTwoClocks(t *testing.T) {
	const due = DefaultValidity * 3 / 4
	s := mustStore(t, at(start))
	enroll(t, s, mustCA(t, "c1"), n1, DefaultValidity, start)
	for name, c := range map[string]struct {
		signer, second time.Duration
		want           bool
	}{
		"due by both":                   {due, due, true},
		"from the future by both":       {-year, -year, true},
		"the signer is ahead":           {year, 0, false},
		"the second is ahead":           {0, year, false},
		"due, and the signer is behind": {-year, due, false},
		"due, and the second is behind": {due, -year, true},
	} {
		if got := s.RenewalAgreed(start.Add(c.signer), start.Add(c.second)); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
