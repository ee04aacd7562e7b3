package node

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/dispatch"
	"github.com/dhow-project/dhow/internal/wallclock"
)

// minRenewInterval is the minimum time between two renewals.
const minRenewInterval = 2 * time.Second

// clockPollInterval bounds how late a jump of the wall clock is noticed.
const clockPollInterval = 2 * time.Second

// maxRenewalDelay is how long a node waits before it asks again for the time of a node
// by whose clock the renewal was not due.
const maxRenewalDelay = 30 * time.Second

// renewCertificates renews the node certificate before it expires, and immediately
// when the cluster's root certificates change.
func (ms *membership) renewCertificates(ctx context.Context) error {
	var postponed time.Time
	for {
		seen, roots := ms.client.Changed(), ms.client.View().Roots
		due := roots != "" && roots != cluster.RootsDigest(ms.n.id.Roots())
		if !due && ms.n.id.UntilRenewal(wallclock.Now()) == 0 && time.Now().After(postponed) && ms.leader() != "" {
			delay := ms.renewalDelay(ctx)
			due, postponed = delay == 0, time.Now().Add(delay)
		}
		pause := clockPollInterval
		if due {
			if _, err := ms.renew(ctx); err != nil && ctx.Err() == nil {
				ms.log.Warn("renew the certificate", "error", err, "expires", ms.n.id.Expiry())
			}
			seen, pause = nil, minRenewInterval // also after a success: the leader may be a rotation behind
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-seen:
		case <-time.After(pause):
		}
	}
}

// renewalDelay checks a renewal that is due against a second clock. Otherwise a node
// with a wrong clock would renew without end, and a leader with one would replace its
// good certificate with a misdated one.
func (ms *membership) renewalDelay(ctx context.Context) time.Duration {
	other, ok := ms.otherClock(ctx)
	signer, second, leads := other, wallclock.Now(), ms.leader() == ms.node
	if leads {
		signer, second = second, signer
	}
	switch {
	case ok && ms.n.id.RenewalAgreed(signer, second):
		return 0
	case ok:
		return min(cmp.Or(ms.n.id.UntilRenewal(other), maxRenewalDelay), maxRenewalDelay)
	case !leads:
		return minRenewInterval
	case wallclock.Now().Before(ms.n.id.RenewAt()):
		return maxRenewalDelay // if this clock is behind, the others would take the new certificate for expired
	}
	return 0
}

// reportKey describes this node again while the node list lacks its key. During an
// upgrade, the leader cannot store keys until the last manager runs the new version.
// Until then only managers try, because there may be thousands of workers.
func (ms *membership) reportKey(ctx context.Context) error {
	for sleep(ctx, factsPollInterval) {
		if ms.n.currentKey(ms.node) != ms.n.id.KeyDigest() && (ms.currentManager() != nil || listsKeys(ms.client.View())) {
			ms.client.Refresh()
		}
	}
	return ctx.Err()
}

func listsKeys(v dispatch.View) bool {
	return slices.ContainsFunc(v.Nodes, func(n dispatch.Node) bool { return n.Key != "" })
}

// renew requests a new certificate from the leader and installs it.
func (ms *membership) renew(ctx context.Context) (cluster.Certificates, error) {
	csr, err := ms.n.id.NewCSR()
	if err != nil {
		return cluster.Certificates{}, err
	}
	limited, cancel := context.WithTimeout(ctx, 3*requestTimeout)
	defer cancel()
	var p cluster.Certificates
	if m := ms.currentManager(); m != nil && m.Leading() {
		p, err = m.Renew(limited, ms.node, csr)
	} else {
		err = ms.callLeader(limited, renewPath, renewRequest{CSR: csr}, &p)
	}
	if err != nil {
		return p, err
	}
	return p, ms.installRenewed(p)
}

func (ms *membership) installRenewed(p cluster.Certificates) error {
	if err := ms.n.id.Install(p.Certificate, p.Roots); err != nil {
		return err
	}
	ms.client.Refresh() // the leader learns the issuer and the key
	ms.log.Info("certificate renewed", "role", p.Role, "expires", ms.n.id.Expiry())
	return nil
}

// issueOwnCertificate gives the first node of a cluster its certificate.
func (ms *membership) issueOwnCertificate(ctx context.Context) error {
	csr, err := ms.n.id.NewCSR()
	if err != nil {
		return err
	}
	p, err := ms.currentManager().Renew(ctx, ms.node, csr)
	if err != nil {
		return err
	}
	return ms.n.id.Install(p.Certificate, p.Roots)
}
