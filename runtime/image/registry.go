package image

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/containerd/containerd/v2/core/remotes/docker"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

const (
	hubName     = stack.DefaultRegistry
	hubHost     = "registry-1.docker.io"
	dialTimeout = 10 * time.Second
	stallTime   = time.Minute // without a byte, before a connection counts as lost
)

var defaultCertsDirs = []string{"/etc/dhow/certs.d", "/etc/docker/certs.d"}

func userAgent() http.Header { return http.Header{"User-Agent": {"dhow"}} }

// operation is the purpose of a registry connection.
type operation int

const (
	opPull operation = iota
	opPush
	opLogin
	opStack // the files of one
)

// registry is the way to the registry of one image, for one transfer.
type registry struct {
	store  *Store
	domain string                // "docker.io", "registry.example:5000"
	auth   *runtime.RegistryAuth // nil: what the node knows
	creds  *credentials
	trs    []*http.Transport
	most   time.Duration // that a request waits for a busy registry
	op     operation     // what the errors are about
	token  func(string)  // gets the identity token that the registry gives for a password; nil: none is asked for
	onWait func(string)  // what is waited for; nil: nobody listens

	mu     sync.Mutex
	silent []string // addresses that did not answer; guarded by mu
}

func (s *Store) registry(domain string, auth *runtime.RegistryAuth) *registry {
	return &registry{store: s, domain: domain, auth: auth, most: mostWait, creds: &credentials{path: s.cfg.DockerConfig, log: s.log}}
}

func (r *registry) close() {
	for _, t := range r.trs {
		t.CloseIdleConnections()
	}
}

// hosts lists where to ask, mirrors first. It fits docker.RegistryHosts.
func (r *registry) hosts(domain string) ([]docker.RegistryHost, error) {
	var hosts []docker.RegistryHost
	for _, m := range r.store.cfg.Mirrors[domain] {
		if !strings.Contains(m, "://") {
			m = "https://" + m
		}
		u, err := url.Parse(m)
		if err != nil || u.Host == "" {
			return nil, fmt.Errorf("mirror %q of %s: not a URL: %w", m, domain, runtime.ErrInvalid)
		}
		h, err := r.host(u.Host, u.Scheme, nil, 0) // the next one is asked instead
		if err != nil {
			return nil, fmt.Errorf("mirror %s: %w", m, err)
		}
		h.Path = strings.TrimSuffix(u.Path, "/") + "/v2"
		h.Capabilities = docker.HostCapabilityPull | docker.HostCapabilityResolve
		hosts = append(hosts, h)
	}
	host := domain
	if domain == hubName {
		host = hubHost
	}
	h, err := r.host(host, "https", r.auth, r.most)
	if err != nil {
		return nil, err
	}
	return append(hosts, h), nil
}

// host is the way to one host, on which a request waits no longer than most.
func (r *registry) host(host, scheme string, auth *runtime.RegistryAuth, most time.Duration) (docker.RegistryHost, error) {
	tlsConfig, private, err := r.tlsConfig(host)
	if err != nil {
		return docker.RegistryHost{}, err
	}
	insecure := r.store.isInsecure(host)
	tlsConfig.InsecureSkipVerify = insecure && !private
	tr := docker.DefaultHTTPTransport(tlsConfig)
	tr.DialContext = r.dial
	r.trs = append(r.trs, tr)
	client := &http.Client{Transport: tr}
	if insecure && !private {
		client.Transport = docker.NewHTTPFallback(tr)
	}
	client.Transport = retryAfterTransport{client.Transport, most, r.onWait}
	tokens := r.tokenClient(client)
	client.Transport = hostBoundTransport{client.Transport, &url.URL{Scheme: scheme, Host: host}, insecure}
	h := docker.RegistryHost{Client: client, Host: host, Scheme: scheme, Path: "/v2", Header: userAgent(),
		Capabilities: docker.HostCapabilityPull | docker.HostCapabilityResolve | docker.HostCapabilityPush}
	if auth != nil && auth.RegistryToken != "" {
		h.Header.Set("Authorization", "Bearer "+auth.RegistryToken)
		return h, nil
	}
	opts := []docker.AuthorizerOpt{docker.WithAuthClient(tokens), docker.WithAuthHeader(userAgent()),
		r.ownCredentials(host, func(host string) (string, string, error) {
			if auth != nil {
				user, secret := split(auth.Username, auth.Password, auth.IdentityToken)
				return user, secret, nil
			}
			return r.creds.get(host)
		})}
	if r.token != nil {
		opts = append(opts, docker.WithFetchRefreshToken(func(_ context.Context, token string, _ *http.Request) { r.token(token) }))
	}
	h.Authorizer = docker.NewDockerAuthorizer(opts...)
	return h, nil
}

// certsDirs are where certificates of registries may lie.
func (s *Store) certsDirs() []string {
	if s.cfg.CertsDirs != nil {
		return slices.Clone(s.cfg.CertsDirs)
	}
	return slices.Clone(defaultCertsDirs)
}

// tlsConfig reads the folder of host in the certificate directories. private
// tells that there is an authority of its own.
func (r *registry) tlsConfig(host string) (_ *tls.Config, private bool, _ error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	for _, dir := range r.store.certsDirs() {
		entries, err := os.ReadDir(filepath.Join(dir, host))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, false, fmt.Errorf("certificates of %s: %w", host, err)
		}
		for _, e := range entries {
			path := filepath.Join(dir, host, e.Name())
			switch filepath.Ext(path) {
			case ".crt":
				private = true
				err = addAuthority(c, path)
			case ".cert":
				err = addClientCert(c, path)
			}
			if err != nil {
				return nil, false, fmt.Errorf("certificates of %s: %w", host, err)
			}
		}
	}
	return c, private, nil
}

func addAuthority(c *tls.Config, path string) error {
	pem, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if c.RootCAs == nil {
		if c.RootCAs, err = x509.SystemCertPool(); err != nil {
			c.RootCAs = x509.NewCertPool()
		}
	}
	if !c.RootCAs.AppendCertsFromPEM(pem) {
		return fmt.Errorf("%s: no certificate in PEM form: %w", path, runtime.ErrInvalid)
	}
	return nil
}

func addClientCert(c *tls.Config, path string) error {
	key := strings.TrimSuffix(path, ".cert") + ".key"
	pair, err := tls.LoadX509KeyPair(path, key)
	if err != nil {
		return fmt.Errorf("%s with %s: %w", path, key, err)
	}
	c.Certificates = append(c.Certificates, pair)
	return nil
}

// isInsecure tells hosts that may have any certificate, or none.
func (s *Store) isInsecure(host string) bool {
	name := host
	if h, _, err := net.SplitHostPort(host); err == nil {
		name = h
	}
	name = strings.Trim(name, "[]")
	if docker.IsLocalhost(name) {
		return true
	}
	if slices.Contains(s.cfg.InsecureRegistries, host) || slices.Contains(s.cfg.InsecureRegistries, name) {
		return true
	}
	addr, err := netip.ParseAddr(name)
	if err != nil {
		return false
	}
	return slices.ContainsFunc(s.cfg.InsecureRegistries, func(cidr string) bool {
		p, err := netip.ParsePrefix(cidr)
		return err == nil && p.Contains(addr.Unmap())
	})
}

// dialError tells a registry that does not answer from one that says no. It
// deliberately is no net.Error: a host that cannot be reached is not asked again.
type dialError struct {
	addr string
	err  error
}

func (e *dialError) Error() string { return e.err.Error() }

// dial remembers who did not answer, for when a mirror's answer is reported.
func (r *registry) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := r.store.dial(ctx, network, addr)
	var silent *dialError
	if errors.As(err, &silent) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.silent = append(r.silent, addr)
	}
	if err != nil {
		return nil, err
	}
	stall := r.store.stall
	if r.op == opPush {
		stall *= pushTimeoutFactor
	}
	return &liveConn{conn, stall}, nil
}

// pushTimeoutFactor is how much longer a registry may be silent during a push: it
// answers when it has written a whole layer to its storage, which may be far away.
const pushTimeoutFactor = 5

// liveConn fails when no byte goes either way for too long, so that a transfer
// with a registry that has gone silent is tried again instead of hanging.
type liveConn struct {
	net.Conn
	stall time.Duration
}

// Write also gives the answer more time: it is read for from the beginning, and
// comes when all has been sent.
func (c *liveConn) Write(p []byte) (int, error) {
	if err := c.SetDeadline(time.Now().Add(c.stall)); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}

func (c *liveConn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(c.stall)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

// dialRegistry opens a connection.
func dialRegistry(ctx context.Context, network, addr string) (net.Conn, error) {
	d := net.Dialer{Timeout: dialTimeout, KeepAlive: 30 * time.Second}
	conn, err := d.DialContext(ctx, network, addr)
	if err != nil && ctx.Err() == nil {
		return nil, &dialError{addr, err}
	}
	return conn, err
}
