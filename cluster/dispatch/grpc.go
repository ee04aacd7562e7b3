package dispatch

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

// maxMessage bounds a message of either side, in bytes.
const maxMessage = 16 << 20

// codec is JSON, because the types of package stack already have that form and
// a person can read it.
type codec struct{}

func (codec) Marshal(v any) ([]byte, error)      { return json.Marshal(v) }
func (codec) Unmarshal(data []byte, v any) error { return json.Unmarshal(data, v) }
func (codec) Name() string                       { return "dhow-json" }

const (
	serviceName = "dhow.cluster.v1.Dispatch"
	sessionName = "Session"
)

// sessionService replaces a .proto file. It has one bidirectional stream.
var sessionService = grpc.ServiceDesc{
	ServiceName: serviceName,
	HandlerType: (*any)(nil),
	Streams:     []grpc.StreamDesc{{StreamName: sessionName, ServerStreams: true, ClientStreams: true, Handler: handleGRPC}},
}

// peerCredentials pass the node's ID to the handler. The cluster port has
// authenticated the connection before gRPC gets it.
type peerCredentials struct {
	credentials.TransportCredentials
	peer func(net.Conn) (string, bool)
}

type peerInfo struct {
	credentials.CommonAuthInfo
	node string
}

func (peerInfo) AuthType() string { return "dhow-node" }

func (p peerCredentials) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	node, ok := p.peer(c)
	if !ok || node == "" {
		return nil, nil, errors.New("the connection does not say which node it comes from")
	}
	return c, peerInfo{credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity}, node}, nil
}

func (p peerCredentials) Clone() credentials.TransportCredentials { return p }

func newGRPC(s *Server) *grpc.Server {
	g := grpc.NewServer(
		grpc.Creds(peerCredentials{insecure.NewCredentials(), s.cfg.Peer}),
		grpc.ForceServerCodec(codec{}),
		grpc.MaxRecvMsgSize(maxMessage), grpc.MaxSendMsgSize(maxMessage),
		grpc.MaxConcurrentStreams(4),
		grpc.ConnectionTimeout(10*time.Second),
		grpc.ReadBufferSize(8<<10), grpc.WriteBufferSize(8<<10),
		grpc.InitialWindowSize(1<<20), grpc.InitialConnWindowSize(1<<20),
	)
	g.RegisterService(&sessionService, s)
	return g
}

func handleGRPC(server any, g grpc.ServerStream) error {
	var info peerInfo
	if p, ok := peer.FromContext(g.Context()); ok {
		info, _ = p.AuthInfo.(peerInfo)
	}
	if info.node == "" {
		return status.Error(codes.InvalidArgument, "the peer is not known")
	}
	st := grpcStream[fromServer](g.SendMsg, g.RecvMsg, (*fromClient).check)
	err := server.(*Server).handle(g.Context(), info.node, st, remoteLimits)
	if s, ok := status.FromError(err); ok {
		return s.Err()
	}
	return status.Error(codes.InvalidArgument, err.Error())
}

// dialGRPC opens a stream to a manager. Its connection closes when ctx ends.
func dialGRPC(ctx context.Context, node string, dial func(ctx context.Context, node string) (net.Conn, error)) (clientStream, error) {
	conn, err := grpc.NewClient("passthrough:///"+node,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return dial(ctx, node) }),
		grpc.WithDefaultCallOptions(grpc.ForceCodec(codec{}), grpc.MaxCallRecvMsgSize(maxMessage), grpc.MaxCallSendMsgSize(maxMessage)),
		grpc.WithAuthority(node), grpc.WithDisableServiceConfig(), grpc.WithDisableRetry(),
		grpc.WithReadBufferSize(8<<10), grpc.WithWriteBufferSize(8<<10),
		grpc.WithInitialWindowSize(1<<20), grpc.WithInitialConnWindowSize(1<<20),
	)
	if err != nil {
		return clientStream{}, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	g, err := conn.NewStream(ctx, &sessionService.Streams[0], "/"+serviceName+"/"+sessionName)
	if err != nil {
		return clientStream{}, err
	}
	return grpcStream[fromClient](g.SendMsg, g.RecvMsg, (*fromServer).check), nil
}

// grpcStream returns a stream that validates every message it receives.
func grpcStream[Out, In any](sendMsg, recvMsg func(any) error, check func(m *In, first bool) error) stream[Out, In] {
	received := 0
	return stream[Out, In]{
		send: func(m *Out) error { return sendMsg(m) },
		receive: func() (*In, error) {
			m := new(In)
			if err := recvMsg(m); err != nil {
				return nil, err
			}
			received++
			return m, check(m, received == 1)
		},
	}
}
