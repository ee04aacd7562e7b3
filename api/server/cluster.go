package server

import (
	"context"
	"net"
	"net/http"

	"github.com/dhow-project/dhow/cluster"
	"github.com/dhow-project/dhow/stack"
)

// Cluster is this node's membership and its connections to the other nodes. Methods
// without a context answer from memory and never block.
type Cluster interface {
	Self() string               // ID of this node
	Local() cluster.LocalStatus // what it knows of itself
	// Leader is the node that leads, as far as this one knows. On a node that
	// leads it is Self as long as it has not heard otherwise.
	Leader() (node string, known bool)
	// LeaderChanged is closed when Leader answers otherwise. Take it before asking.
	LeaderChanged() <-chan struct{}
	Peers() []stack.Peer // all nodes but this, by ID

	// Transport carries requests to a node's port; the URL's host does not
	// matter. Connections are kept. The path is the API's own: what has to stand
	// before it on the port is added. Errors wrap ErrUnreachable when nothing has been sent.
	Transport(node string) http.RoundTripper
	// Dial connects to a node's port for one request that is hijacked there. The
	// connection has CloseWrite, and NetConn down to the socket, if there is one.
	Dial(ctx context.Context, node string) (net.Conn, error)

	Init(ctx context.Context, opt cluster.InitOptions) (node string, err error)
	Join(ctx context.Context, opt cluster.JoinOptions) error
	Leave(ctx context.Context, force bool) error
}
