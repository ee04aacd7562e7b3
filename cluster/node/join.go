package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/cluster/identity"
	"github.com/dhow-project/dhow/cluster/port"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// Init opens this machine's cluster to other nodes and returns the node ID. Running
// stacks are not disturbed.
func (n *Node) Init(ctx context.Context, opt cluster.InitOptions) (string, error) {
	n.transitionMu.Lock()
	defer n.transitionMu.Unlock()
	if ms := n.current(); ms.standing() == refused {
		return "", fmt.Errorf("%s: %w", ms.identityProblem(), cluster.ErrInSwarm)
	}
	if opt.ForceNew {
		return n.forceNewAt(ctx, opt)
	}
	ms := n.current()
	if ms.record() != nil {
		return "", fmt.Errorf("this node is already part of a swarm; `dhow swarm leave` ends that: %w", cluster.ErrInSwarm)
	}
	m, err := n.newRecord(ctx, opt.Listen, opt.Advertise, "")
	if err != nil {
		return "", err
	}
	if m.DataPath, err = dataPath(opt.DataPath); err != nil {
		return "", err
	}
	m.Interfaces = interfacesOf(m)
	m.Cluster, m.Node, m.Role = ms.cluster, ms.node, stack.RoleManager
	self := n.cfg.Facts
	advertised := ms.advertised(m)
	ms.fillUnderlay(&self, m)
	self.ID, self.Addr, self.Gossip, self.Availability = ms.node, advertised, m.gossipAdvertiseAddr(advertised), opt.Availability
	if err := ms.currentManager().OpenCluster(ctx, self, opt.Settings); err != nil {
		return "", err
	}
	if err := ms.issueOwnCertificate(ctx); err != nil {
		return "", err
	}
	if err := writeMember(n.dir, m); err != nil {
		return "", err
	}
	ms.mu.Lock()
	ms.member = m
	runs := ms.group != nil
	ms.mu.Unlock()
	if err := ms.listen(); err != nil { // unlikely: newRecord has just probed the address
		n.log.Error("not reachable for other nodes", "error", err)
	}
	if runs { // otherwise run starts them
		ms.startMemberLoops()
	}
	ms.client.Refresh()
	n.notify()
	n.log.Info("this cluster is open to others", "cluster", ms.cluster, "listen", m.Listen, "advertise", m.Advertise)
	return ms.node, nil
}

// Join makes this machine a node of another cluster. The solo state is discarded
// only after that cluster has admitted the node.
func (n *Node) Join(ctx context.Context, opt cluster.JoinOptions) error {
	n.transitionMu.Lock()
	defer n.transitionMu.Unlock()
	n.awaitVerdict(ctx)
	ms := n.current()
	if ms.standing() == refused {
		if err := n.shedIdentity(ctx, ms, opt); err != nil {
			return err
		}
		ms = n.current()
	}
	if ms.record() != nil && !opt.Rejoin {
		return errAlreadyMember
	}
	remotes, err := remoteAddrs(opt.Remotes)
	if err != nil {
		return err
	}
	opt.Remotes = remotes
	if ms.record() != nil {
		return n.rejoin(ctx, ms, opt)
	}
	if err := checkNoStacks(ms.currentManager()); err != nil {
		return err
	}
	token, err := identity.ParseToken(opt.Token)
	if err != nil {
		return err
	}
	m, err := n.newRecord(ctx, opt.Listen, opt.Advertise, remotes[0])
	if err != nil {
		return err
	}
	if m.DataPath, err = dataPath(opt.DataPath); err != nil {
		return err
	}
	m.addSeeds(remotes)
	p, err := n.requestAdmission(ctx, token, remotes, m, opt.Availability)
	if err != nil {
		return err
	}
	n.matchFamily(ctx, m, opt, p)
	m.Interfaces = interfacesOf(m)
	return n.requestTransition(ctx, func(ctx context.Context) error { return n.finishJoining(ctx, m, p) })
}

// remoteAddrs turns the addresses of a join into host:port.
func remoteAddrs(given []string) ([]string, error) {
	if len(given) == 0 {
		return nil, fmt.Errorf("join: the address of a manager is missing: %w", runtime.ErrInvalid)
	}
	var remotes []string
	for _, r := range given {
		remote, err := withDefaultPort(r, DefaultPort)
		if err != nil {
			return nil, err
		}
		remotes = append(remotes, remote)
	}
	return remotes, nil
}

// checkNoStacks refuses a join that would discard the stacks of a solo node.
func checkNoStacks(m *cluster.Manager) error {
	var names []string
	for _, s := range m.Stacks() {
		names = append(names, s.Stack.Name)
	}
	switch len(names) {
	case 0:
		return nil
	case 1:
		return fmt.Errorf("this machine runs stack %s on its own; take it down first, or join with a machine that has none: %w", names[0], runtime.ErrConflict)
	}
	return fmt.Errorf("this machine runs stacks %s on its own; take them down first (`dhow -p NAME down` keeps the volumes), or join with a machine that has none: %w", strings.Join(names, ", "), runtime.ErrConflict)
}

// joinTimeout bounds a joining node's wait for a leader. It outlasts an election.
const joinTimeout = 15 * time.Second

// requestAdmission exchanges the join token for certificates. A retry after a lost
// response gets certificates for the same node ID.
func (n *Node) requestAdmission(ctx context.Context, token identity.Token, remotes []string, m *memberRecord, a stack.Availability) (cluster.Certificates, error) {
	var p cluster.Certificates
	if _, certified := n.id.Self(); certified { // left by a failed Init or Join
		if err := n.id.Clear(); err != nil {
			return p, err
		}
	}
	csr, err := n.id.NewCSR()
	if err != nil {
		return p, err
	}
	advertised := n.current().advertised(m)
	req := cluster.Admission{Token: token.String(), CSR: csr, Node: n.cfg.Facts, Availability: a}
	req.Node.Addr, req.Node.Gossip = advertised, m.gossipAdvertiseAddr(advertised)
	n.current().fillUnderlay(&req.Node, m)
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	for next := 0; ; next++ {
		addr := remotes[next%len(remotes)]
		p, err = postAdmission(ctx, token, addr, req)
		switch {
		case err == nil:
			return p, nil
		case isPermanent(err):
			return p, fmt.Errorf("join through %s: %w", addr, err)
		}
		if !sleep(ctx, 300*time.Millisecond) { // an election may be in progress
			return p, fmt.Errorf("join through %s: %w", addr, err)
		}
	}
}

// maxJoinRedirects bounds the redirects from one manager to another.
const maxJoinRedirects = 5

// postAdmission sends the join request to one manager and follows its redirects.
func postAdmission(ctx context.Context, token identity.Token, addr string, req cluster.Admission) (p cluster.Certificates, err error) {
	for range maxJoinRedirects {
		var c *http.Client
		if c, err = port.JoinClient(ctx, addr, token, requestTimeout); err != nil {
			return p, err
		}
		err = post(ctx, c, "http://"+addr+port.JoinPath, req, &p)
		c.CloseIdleConnections()
		var other *redirectError
		if !errors.As(err, &other) || other.Addr == "" {
			return p, err
		}
		addr = other.Addr
	}
	return p, err
}

// finishJoining is the transition that installs the certificates and opens the new membership.
func (n *Node) finishJoining(ctx context.Context, m *memberRecord, p cluster.Certificates) error {
	m.Cluster, m.Node, m.Role = p.Cluster, p.Node, p.Role
	m.setDiscoveryKey(p.Gossip)
	for _, other := range p.Managers {
		m.Managers = append(m.Managers, managerAddr{ID: other.ID, Addr: other.Addr, Gossip: other.Gossip})
	}
	if err := n.id.Install(p.Certificate, p.Roots); err != nil {
		return err
	}
	if len(p.Seal) > 0 {
		if err := n.ring.Import(p.Seal); err != nil {
			return err
		}
	}
	m.Entering = true
	if err := writeMember(n.dir, m); err != nil {
		return err
	}
	n.log.Info("joined", "cluster", p.Cluster, "node", p.Node, "role", p.Role)
	return n.startMembership(ctx, m)
}

// forceNewAt is forceNew with the addresses of opt.
func (n *Node) forceNewAt(ctx context.Context, opt cluster.InitOptions) (string, error) {
	if opt.Listen == fmt.Sprintf("0.0.0.0:%d", DefaultPort) { // clients send this unasked
		opt.Listen = ""
	}
	if m := n.current().record(); m != nil && m.Role == stack.RoleManager {
		if err := n.current().readdress(ctx, opt.Listen, opt.Advertise, opt.DataPath); err != nil {
			return "", err
		}
	}
	id, err := n.forceNew(ctx)
	if err == nil {
		n.current().awaitOwnAddr(ctx) // Docker's client prints the stored address next
	}
	return id, err
}

// forceNew makes this manager the only one, to recover from a lost quorum.
func (n *Node) forceNew(ctx context.Context) (string, error) {
	ms := n.current()
	m := ms.record()
	if m == nil || m.Role != stack.RoleManager {
		return "", fmt.Errorf("only a manager of a cluster can go on without the others: %w", cluster.ErrInSwarm)
	}
	return ms.node, n.requestTransition(ctx, func(ctx context.Context) error {
		now := *ms.record()
		forced := now
		forced.Force = true
		if err := writeMember(n.dir, &forced); err != nil {
			return err
		}
		err := n.startMembership(ctx, &forced)
		if err != nil {
			err = errors.Join(err, writeMember(n.dir, &now))
		}
		return err
	})
}

// forceSingleManager rewrites the state on disk so that this node is the only voter.
// After a crash, the next start repeats it.
func (ms *membership) forceSingleManager() error {
	if err := cluster.Recover(ms.n.cfg.DataDir, ms.node, ms.log); err != nil {
		return err
	}
	return ms.updateRecord(func(m *memberRecord) { m.Force, m.Managers = false, nil })
}
