package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/identity"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// currentKey returns the digest of a node's key according to the node list, or "".
func (n *Node) currentKey(node string) string {
	ms := n.current()
	if ms == nil { // the first membership is still opening
		return ""
	}
	if m := ms.upToDateManager(); m != nil {
		return m.KeyOf(node)
	}
	listed, _ := ms.client.View().Node(node)
	return listed.Key
}

// expiredAndCutOff reports whether this node's certificate may be the reason why it
// knows no leader.
func (ms *membership) expiredAndCutOff() bool {
	end := ms.n.id.Expiry()
	return !end.IsZero() && wallclock.Now().After(end) && ms.leader() == ""
}

// expiredAdvice names only commands that keep the node's ID and the cluster's state.
func expiredAdvice(end time.Time, role stack.Role) string {
	text := fmt.Sprintf("this node reaches no leader, and by its clock its certificate expired at %s. "+
		"It normally renews it once a majority of the managers is up. "+
		"If they are up, run `dhow swarm join-token %s` on one, and here the command that it prints; the node keeps its ID and volumes",
		end.UTC().Format("2006-01-02 15:04:05 MST"), role)
	if role == stack.RoleManager {
		text += ". If the other managers are gone for good, `dhow swarm init --force-new-cluster` continues with this one's state"
	}
	return text
}

// rejoinExpired renews the certificate with the join token, then looks for the cluster.
func (ms *membership) rejoinExpired(ctx context.Context, opt cluster.JoinOptions) error {
	renewErr := ms.renewWithToken(ctx, opt)
	if isPermanent(renewErr) {
		return renewErr
	}
	// The address helps even if no leader has answered: the election may need this node.
	if err := ms.lookAt(ctx, opt); err != nil {
		return errors.Join(renewErr, err)
	}
	if ms.expiredAndCutOff() {
		return renewErr
	}
	return nil
}

// renewWithToken gets a certificate for this node's ID through the route for joining.
func (ms *membership) renewWithToken(ctx context.Context, opt cluster.JoinOptions) error {
	token, err := identity.ParseToken(opt.Token)
	if err != nil {
		return err
	}
	csr, err := ms.n.id.NewCSR()
	if err != nil {
		return err
	}
	proof, err := ms.n.id.Prove(csr)
	if err != nil {
		return err
	}
	// The request has no address, so an older leader refuses it instead of adding a node.
	req := cluster.Admission{Token: token.String(), CSR: csr, Member: &proof}
	failed := fmt.Errorf("join: the address of a manager is missing: %w", runtime.ErrInvalid)
	for _, addr := range opt.Remotes {
		p, err := postAdmission(ctx, token, addr, req)
		if err == nil {
			return ms.installRenewed(p)
		}
		failed = fmt.Errorf("renew the certificate through %s: %w", addr, err)
	}
	return failed
}
