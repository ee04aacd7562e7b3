package overlaynet

import (
	"cmp"
	"context"

	"github.com/dhow-project/dhow/overlaynet/desired"
	"github.com/dhow-project/dhow/overlaynet/hostport"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// Sandbox is the network configuration of one container.
type Sandbox struct {
	ID          string             // the container's ID; names the namespace file
	Name        string             // the container's name, for messages
	Stack       string             // "": none
	Attachments []stack.Attachment // Network is a real name or an ID
	DNSNames    []string           // its own names in each of its networks: container name, short ID, hostname
	Ports       []stack.Port
	PortGroup   string   // its service; sandboxes of one group share fixed host ports and are balanced; "": none
	PublishAll  bool     // publish every port of Exposed on a free host port
	Exposed     []string // "80/tcp", "8000-8010/udp"
	DNS         []string // upstream resolvers instead of the host's
	DNSSearch   []string // only recorded; the engine writes resolv.conf
	DNSOptions  []string // only recorded; the engine writes resolv.conf
	None        bool     // a namespace with a loopback interface and nothing else
}

func (s Sandbox) name() string { return cmp.Or(s.Name, s.ID) }

// Connected describes what a sandbox was given.
type Connected struct {
	NetNS       string // path of the namespace
	Endpoints   []runtime.Endpoint
	Ports       []runtime.PortBinding
	Nameservers []string // for resolv.conf: the gateway that serves the sandbox's names; nil without networks
}

// endpointIn returns the endpoint in a network, or nil.
func (c Connected) endpointIn(def stack.Network) *runtime.Endpoint {
	for i, e := range c.Endpoints {
		if e.NetworkID == def.ID && e.Network == def.Name {
			return &c.Endpoints[i]
		}
	}
	return nil
}

// Restored is a sandbox that exists.
type Restored struct {
	Sandbox
	Connected
	Ready bool // see Manager.SetReady
}

// Config lists all sandboxes of a node. A sandbox with Endpoints keeps its
// addresses, and the others get new ones.
type Config struct {
	Sandboxes []Restored
}

// Types of the packages below that callers of this one need.
type (
	Fabric    = desired.Fabric
	Peer      = desired.Peer
	Frontend  = desired.Frontend
	Ports     = hostport.Reserver
	PortTaken = hostport.TakenError
)

// Source is the part of the cluster's state that concerns networks. All methods
// but Enter and Leave return at once and never call the Manager.
type Source interface {
	Network(nameOrID string) (stack.Network, bool)
	// Changed returns a channel that becomes ready when an answer may have changed.
	Changed() <-chan struct{}
	// Fabric describes how this node reaches the others.
	Fabric() Fabric
	// Directory returns the directory of the network with this name, or for ""
	// the ingress directory, which lists published ports. nil means not known.
	// The same pointer always has the same content.
	Directory(network string) *stack.Directory
	// Enter registers a container that has no task in a network that spans
	// nodes, and returns its addresses. It may be repeated.
	Enter(ctx context.Context, e stack.Endpoint) (stack.Endpoint, error)
	// Leave undoes Enter.
	Leave(ctx context.Context, id, network string) error
}
