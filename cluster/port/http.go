package port

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/dhow-project/dhow/cluster/identity"
)

// Timeouts and limits of node-to-node HTTP.
const (
	headerTimeout    = 10 * time.Second
	serverIdle       = 3 * time.Minute // longer than clientIdle: the client closes first, and no request meets a closing connection
	clientIdle       = 90 * time.Second
	continueTimeout  = 10 * time.Second // wait for "100 Continue"
	maxHeader        = 64 << 10
	anonymousTimeout = 30 * time.Second // for a whole request without certificate
	maxAnonymousBody = 64 << 10
	idlePerNode      = 16
)

type connKey struct{}

// PeerOf returns the node that sent a request, or false for an anonymous client.
func PeerOf(r *http.Request) (identity.Peer, bool) { return PeerOfContext(r.Context()) }

// PeerOfContext is like PeerOf but takes the request's context.
func PeerOfContext(ctx context.Context) (identity.Peer, bool) {
	c, ok := ctx.Value(connKey{}).(*Conn)
	if !ok || c.anonymous {
		return identity.Peer{}, false
	}
	return c.peer, true
}

// Expired returns an error if the sender's certificate is too old. Such a request
// reaches only MembershipPath, and must change nothing.
func Expired(r *http.Request) error {
	if c, ok := r.Context().Value(connKey{}).(*Conn); ok {
		return c.expired
	}
	return nil
}

// HandleHTTP sets the handler for node-to-node HTTP. With nil, requests get a 503.
func (p *Port) HandleHTTP(h http.Handler) {
	if h == nil {
		p.handler.Store(nil)
		return
	}
	p.handler.Store(&h)
}

func (p *Port) startHTTP() {
	p.server = &http.Server{
		Handler:           http.HandlerFunc(p.serveHTTP),
		ReadHeaderTimeout: headerTimeout,
		IdleTimeout:       serverIdle,
		MaxHeaderBytes:    maxHeader,
		ErrorLog:          slog.NewLogLogger(p.log.Handler(), slog.LevelDebug),
		BaseContext:       func(net.Listener) context.Context { return p.ctx },
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, c)
		},
	}
	in := p.http.listen(p.nodeAddr)
	p.wg.Add(1)
	go func() {
		defer p.wg.Done()
		if err := p.server.Serve(in); !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) { // Close causes these two
			p.log.Error("requests of other nodes are not served any more", "error", err)
		}
	}()
}

// serveHTTP authorizes a request and passes it to the handler.
func (p *Port) serveHTTP(w http.ResponseWriter, r *http.Request) {
	c, ok := r.Context().Value(connKey{}).(*Conn)
	if !ok || !p.trackHandler() {
		http.Error(w, "this node is stopping", http.StatusServiceUnavailable)
		return
	}
	defer p.wg.Done()
	if c.anonymous {
		if !isPublic(r) {
			w.Header().Set("Connection", "close")
			http.Error(w, "a certificate of this cluster is needed", http.StatusForbidden)
			return
		}
		if !limitRequest(w, r) {
			return
		}
	} else if err := p.authorize(c, ProtoHTTP); err != nil {
		w.Header().Set("Connection", "close")
		open := r.URL.Path == MembershipPath || r.URL.Path == AddressesPath && c.expired == nil
		if !open || r.Method != http.MethodPost {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		if !limitRequest(w, r) {
			return
		}
	}
	h := p.handler.Load()
	if h == nil {
		http.Error(w, "this node serves nothing yet", http.StatusServiceUnavailable)
		return
	}
	(*h).ServeHTTP(w, r)
}

// trackHandler registers a handler for Close to wait for. It fails on a closed port.
func (p *Port) trackHandler() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return false
	}
	p.wg.Add(1)
	return true
}

// isPublic reports whether a request needs no certificate. It rejects escaped
// spellings of the paths, which a handler might interpret differently.
func isPublic(r *http.Request) bool {
	if r.URL.RawPath != "" || r.Header.Get("Upgrade") != "" {
		return false
	}
	return r.URL.Path == RootPath && r.Method == http.MethodGet || r.URL.Path == JoinPath && r.Method == http.MethodPost
}

// limitRequest allows an untrusted client one request of bounded time and size. If
// it cannot set the deadlines, it responds with an error and returns false.
func limitRequest(w http.ResponseWriter, r *http.Request) bool {
	w.Header().Set("Connection", "close")
	rc, until := http.NewResponseController(w), time.Now().Add(anonymousTimeout)
	if err := errors.Join(rc.SetReadDeadline(until), rc.SetWriteDeadline(until)); err != nil {
		http.Error(w, "bound the request: "+err.Error(), http.StatusServiceUnavailable)
		return false
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxAnonymousBody)
	return true
}

// HTTPClient returns a client that sends every request to node, whatever host the
// URL names (by convention http://ID/path). It pools connections and does not follow
// redirects. The body of a 101 response is an io.ReadWriteCloser with CloseWrite.
func (p *Port) HTTPClient(node string) *http.Client {
	return &http.Client{
		Transport:     nodeTransport{port: p, node: node},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

type nodeTransport struct {
	port *Port
	node string
}

// RoundTrip sends the request to the node.
func (t nodeTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if t.node == "" {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, errors.New("no node to send the request to")
	}
	to := r.Clone(r.Context())
	to.URL.Scheme, to.URL.Host = "http", t.node // Dial adds TLS
	return t.port.transport.RoundTrip(to)
}

func newTransport(p *Port) *http.Transport {
	return &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			node, _, err := net.SplitHostPort(addr)
			if err != nil {
				return nil, err
			}
			return p.Dial(ctx, node, ProtoHTTP)
		},
		MaxIdleConnsPerHost:    idlePerNode,
		IdleConnTimeout:        clientIdle,
		ExpectContinueTimeout:  continueTimeout,
		MaxResponseHeaderBytes: maxHeader,
		DisableCompression:     true, // forwarded bodies go through as they are
	}
}
