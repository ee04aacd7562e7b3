package port

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/dhow-project/dhow/cluster/identity"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/runtime"
)

const maxRootsSize = 64 << 10

// JoinClient returns an HTTP client for a machine that has no certificate yet. It
// fetches the root certificates from addr (host:port) and verifies them against the
// token, without sending any secret. The client accepts only a manager of the
// token's cluster. Requests go to http://ADDR/...; RootPath must serve a PEM bundle.
func JoinClient(ctx context.Context, addr string, token identity.Token, timeout time.Duration) (*http.Client, error) {
	roots, err := fetchRoots(ctx, addr, timeout)
	if err != nil {
		return nil, fmt.Errorf("ask %s for its certificate authority: %w", addr, err)
	}
	cfg, err := identity.JoinTLS(token, roots, wallclock.Now())
	if err != nil {
		return nil, fmt.Errorf("join through %s: %w", addr, err)
	}
	return tlsClient(addr, cfg, timeout), nil
}

// fetchRoots downloads the root certificates from addr. They are not yet trusted.
func fetchRoots(ctx context.Context, addr string, timeout time.Duration) ([]byte, error) {
	c := tlsClient(addr, &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{ProtoHTTP},
		InsecureSkipVerify: true, // the caller verifies the roots against the token
	}, timeout)
	defer c.CloseIdleConnections()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+RootPath, nil)
	if err != nil {
		return nil, err
	}
	res, err := c.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%w: it answers %s: is it a manager's cluster port?", runtime.ErrInvalid, res.Status)
	}
	return io.ReadAll(io.LimitReader(res.Body, maxRootsSize))
}

// tlsClient sends every request to addr, over TLS by cfg.
func tlsClient(addr string, cfg *tls.Config, timeout time.Duration) *http.Client {
	return &http.Client{
		Timeout:       timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			DisableKeepAlives: true,
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				d := tls.Dialer{Config: cfg}
				return d.DialContext(ctx, "tcp", addr)
			},
			MaxResponseHeaderBytes: maxHeader,
		},
	}
}
