package image

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/core/remotes/docker"
)

// mostWait is how long a request waits in all for a registry that asks to come
// back later. A limit of hours is for the person to know.
const mostWait = 5 * time.Minute

// hostBoundTransport sends a registry's credentials to that host only. Registries
// redirect to storage servers, and Go forwards headers to other ports and
// subdomains.
type hostBoundTransport struct {
	http.RoundTripper
	own      *url.URL
	insecure bool // http and https are the same
}

func (t hostBoundTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Header.Get("Authorization") != "" && !sameHost(r.URL, t.own, t.insecure) {
		r = r.Clone(r.Context())
		r.Header.Del("Authorization")
	}
	return t.RoundTripper.RoundTrip(r)
}

// sameHost compares scheme, name and port.
func sameHost(a, b *url.URL, anyScheme bool) bool {
	port := func(u *url.URL) string {
		if p := u.Port(); p != "" || anyScheme {
			return p
		}
		return map[string]string{"https": "443", "http": "80"}[u.Scheme]
	}
	return strings.EqualFold(a.Hostname(), b.Hostname()) && port(a) == port(b) && (anyScheme || a.Scheme == b.Scheme)
}

// tokenClient asks the token service that a registry names, which may be
// another host and gets the credentials: it is whom they are for. Whom that one
// redirects to is not.
func (r *registry) tokenClient(c *http.Client) *http.Client {
	return &http.Client{Transport: c.Transport, CheckRedirect: func(req *http.Request, via []*http.Request) error {
		switch first := via[0]; {
		case len(via) >= 10:
			return errors.New("stopped after 10 redirects")
		case sameHost(req.URL, first.URL, r.store.isInsecure(first.URL.Host)):
		case req.Method == http.MethodPost: // they are in its body
			return fmt.Errorf("token service %s redirects credentials to %s: they are not sent there", first.URL.Host, req.URL.Host)
		default:
			req.Header.Del("Authorization")
		}
		return nil
	}}
}

// ownCredentials hands credentials out for the registry's own host only: a
// server that it redirects to may ask for some as well.
func (r *registry) ownCredentials(own string, get func(string) (string, string, error)) docker.AuthorizerOpt {
	return docker.WithAuthCreds(func(host string) (string, string, error) {
		if !strings.EqualFold(host, own) {
			return "", "", nil
		}
		return get(host)
	})
}

// retryAfterTransport waits when a registry asks to come back later (429, or 503 with
// Retry-After), at most for most in all.
type retryAfterTransport struct {
	http.RoundTripper
	most   time.Duration
	onWait func(string) // what is waited for; may be nil
}

// busyError is a registry's wish to be left alone for longer than we wait.
type busyError struct {
	host, status string
	after        time.Duration
}

func (e *busyError) Error() string {
	return fmt.Sprintf("%s answers %s and asks to come back in %s", e.host, e.status, e.after.Round(time.Second))
}

func (t retryAfterTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	left, next := t.most, time.Second
	for {
		resp, err := t.RoundTripper.RoundTrip(r)
		if err != nil {
			return nil, err
		}
		wait, asked := retryAfter(resp.Header, time.Now())
		if resp.StatusCode != http.StatusTooManyRequests && (resp.StatusCode != http.StatusServiceUnavailable || !asked) || r.Body != nil && r.GetBody == nil {
			return resp, nil
		}
		if !asked {
			wait, next = next, 2*next
		}
		if wait > left {
			if !asked {
				return resp, nil
			}
			_ = resp.Body.Close()
			return nil, &busyError{r.URL.Host, resp.Status, wait}
		}
		left -= wait
		_ = resp.Body.Close()
		if t.onWait != nil {
			t.onWait(fmt.Sprintf("Waiting %s: %s answers %s", wait.Round(time.Second), r.URL.Host, resp.Status))
		}
		select {
		case <-r.Context().Done():
			return nil, r.Context().Err()
		case <-time.After(wait):
		}
		if r.Body != nil {
			r = r.Clone(r.Context())
			if r.Body, err = r.GetBody(); err != nil {
				return nil, err
			}
		}
	}
}

// retryAfter reads the header of that name: seconds, or a date, which counts
// from the server's own time.
func retryAfter(h http.Header, now time.Time) (time.Duration, bool) {
	v := strings.TrimSpace(h.Get("Retry-After"))
	if n, err := strconv.ParseUint(v, 10, 31); err == nil {
		return max(time.Duration(n)*time.Second, time.Second), true
	}
	at, err := http.ParseTime(v)
	if err != nil {
		return 0, false
	}
	if theirs, err := http.ParseTime(h.Get("Date")); err == nil {
		now = theirs
	}
	return max(at.Sub(now), time.Second), true
}
