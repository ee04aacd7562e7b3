package node

import (
	"context"
	"time"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/internal/wallclock"
)

// minRenewInterval is the minimum time between two renewals.
const minRenewInterval = 2 * time.Second

// clockPollInterval bounds how late a renewal is after the wall clock has jumped.
const clockPollInterval = time.Minute

// renewCertificates renews the node certificate before it expires, and immediately
// when the cluster's root certificates change.
func (ms *membership) renewCertificates(ctx context.Context) error {
	for {
		seen, installed := ms.client.Changed(), ms.n.id.Changed()
		at := ms.n.id.RenewAt()
		if v := ms.client.View(); v.Roots != "" && v.Roots != cluster.RootsDigest(ms.n.id.Roots()) {
			at = wallclock.Now()
		}
		// Wake up regularly, because the wall clock may jump during the wait.
		timer := time.NewTimer(min(wallclock.Until(at), clockPollInterval))
		select {
		case <-ctx.Done():
			timer.Stop()
			return ctx.Err()
		case <-seen:
		case <-installed:
		case <-timer.C:
			if wallclock.Now().Before(at) {
				break
			}
			if _, err := ms.renew(ctx); err != nil && ctx.Err() == nil {
				ms.log.Warn("renew the certificate", "error", err, "expires", ms.n.id.Expiry())
			}
			if !sleep(ctx, minRenewInterval) { // also after a success: the leader may be a rotation behind
				timer.Stop()
				return ctx.Err()
			}
		}
		timer.Stop()
	}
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
	if err := ms.n.id.Install(p.Certificate, p.Roots); err != nil {
		return p, err
	}
	ms.client.Refresh() // the leader learns the issuer
	ms.log.Info("certificate renewed", "role", p.Role, "expires", ms.n.id.Expiry())
	return p, nil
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
