package cluster

import (
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/dhow-project/dhow/cluster/identity"
	"github.com/dhow-project/dhow/cluster/state"
	"github.com/dhow-project/dhow/cluster/vault"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// Associated data of the sealed fields in the cluster's record.
const (
	aboutCA      = "cluster/ca"
	aboutWorker  = "cluster/token/worker"
	aboutManager = "cluster/token/manager"
	aboutGossip  = "cluster/gossip"
)

// authority creates and opens the sealed fields of the cluster's record: the CA's
// key, the join tokens and the gossip keys.
type authority struct{ keys vault.Sealer }

// generate creates the CA, the join tokens and the first gossip key.
func (a authority) generate(c *state.Cluster) error {
	ca, err := identity.NewCA(c.ID, wallclock.Now())
	if err != nil {
		return err
	}
	if c.CA, err = a.sealCA(ca); err != nil {
		return err
	}
	if err := a.newTokens(c, RotateTokens{Worker: true, Manager: true}); err != nil {
		return err
	}
	key := make([]byte, 32)
	rand.Read(key) // never fails
	sealed, err := a.keys.Seal(key, aboutGossip)
	c.Gossip = [][]byte{sealed}
	return err
}

func (a authority) sealCA(ca identity.CA) (*state.CA, error) {
	key, err := a.keys.Seal(ca.Key, aboutCA)
	if err != nil {
		return nil, err
	}
	digest, err := ca.Digest()
	return &state.CA{Roots: ca.Roots, Cert: ca.Cert, Cross: ca.Cross, Key: key, Digest: digest}, err
}

func (a authority) openCA(c *state.Cluster) (identity.CA, error) {
	if c.CA == nil {
		return identity.CA{}, errors.New("the cluster has no certificate authority")
	}
	key, err := a.keys.Open(c.CA.Key, aboutCA)
	return identity.CA{Roots: c.CA.Roots, Cert: c.CA.Cert, Cross: c.CA.Cross, Key: key}, err
}

func (a authority) newTokens(c *state.Cluster, which RotateTokens) (err error) {
	if which.Worker {
		c.Tokens.Worker, err = a.keys.Seal([]byte(identity.NewToken(c.CA.Digest)), aboutWorker)
	}
	if which.Manager && err == nil {
		c.Tokens.Manager, err = a.keys.Seal([]byte(identity.NewToken(c.CA.Digest)), aboutManager)
	}
	return err
}

// roleOf returns the role that a join token grants.
func (a authority) roleOf(c *state.Cluster, token string) (stack.Role, error) {
	for _, t := range []struct {
		role   stack.Role
		sealed []byte
		about  string
	}{{stack.RoleWorker, c.Tokens.Worker, aboutWorker}, {stack.RoleManager, c.Tokens.Manager, aboutManager}} {
		kept, err := a.keys.Open(t.sealed, t.about)
		if err != nil {
			return "", fmt.Errorf("join token: %w", err)
		}
		if identity.TokenMatches(token, string(kept)) {
			return t.role, nil
		}
	}
	return "", fmt.Errorf("the join token is not one of this cluster, or was replaced; `dhow swarm join-token worker` on a manager shows the present one: %w", runtime.ErrForbidden)
}
