// Package port serves all node-to-node TCP traffic on one port. It uses TLS 1.3
// with the cluster's certificate authority, and selects the protocol by ALPN.
//
//	dhow-raft/1 -> Raft()  a stream for the managers' log; managers only
//	h2          -> GRPC()  a net.Listener for agent sessions
//	http/1.1    -> HandleHTTP(handler)
//
// Nodes dial each other by node ID, and a Resolver supplies the addresses. A node
// that dials its own ID gets a socket pair, so a solo node runs the same code
// without a listener or a certificate.
//
// Config.Authorize checks every connection, accepted or dialed, and every HTTP
// request. Drop closes a node's open connections. A client without a certificate
// can reach only RootPath and JoinPath.
//
// Raft, GRPC and Dial return connections of type *Conn, which identify the peer.
package port
