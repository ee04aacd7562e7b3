package node

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"time"

	"github.com/dhow-project/dhow/cluster/port"
)

// contact is a node at one address.
type contact struct{ node, addr string }

// contactTimeout bounds the TCP handshake, because many contacts are former addresses.
// It allows for one retransmission.
const contactTimeout = 1500 * time.Millisecond

// postDirect bypasses the cluster port, which is closed to an unconfirmed machine
// and would not look for this node's own ID on the network.
func (n *Node) postDirect(ctx context.Context, to contact, path string, req, resp any) error {
	dialer := net.Dialer{Timeout: contactTimeout}
	raw, err := dialer.DialContext(ctx, "tcp", to.addr)
	if err != nil {
		return err
	}
	defer raw.Close()
	conn := tls.Client(raw, n.id.ClientTLS(to.node, port.ProtoHTTP))
	if err := conn.HandshakeContext(ctx); err != nil {
		return err
	}
	client := &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(context.Context, string, string) (net.Conn, error) { return conn, nil },
	}}
	return post(ctx, client, "http://"+to.node+path, req, resp)
}
