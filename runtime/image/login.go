package image

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"

	remoteerrors "github.com/containerd/containerd/v2/core/remotes/errors"

	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// Login asks the registry host ("docker.io", "registry.example:5000") whether
// it accepts auth; when it does not, the error wraps ErrForbidden. The token
// is what some registries give to keep instead of the password; "": none.
func (s *Store) Login(ctx context.Context, host string, auth runtime.RegistryAuth) (token string, err error) {
	ctx = s.context(ctx)
	domain := stack.RegistryOf(host + "/x")
	if domain == hubName && host != "" && !strings.HasSuffix(host, hubName) { // an image "host/x" would be one of docker.io
		return "", fmt.Errorf("login: %q is no registry: name its host with a dot or a port, as in the names of its images: %w", host, runtime.ErrInvalid)
	}
	reg := s.registry(domain, &auth)
	reg.op, reg.token = opLogin, func(t string) { token = t }
	defer reg.close()
	if err := reg.ping(ctx); err != nil {
		return "", fmt.Errorf("login: %w", reg.explain(err))
	}
	return token, nil
}

// ping asks for the registry's root, which needs a login and nothing else.
func (r *registry) ping(ctx context.Context) error {
	hosts, err := r.hosts(r.domain)
	if err != nil {
		return err
	}
	h := hosts[len(hosts)-1] // the others are mirrors
	var asked []*http.Response
	for {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, h.Scheme+"://"+h.Host+h.Path+"/", nil)
		if err != nil {
			return fmt.Errorf("registry %q: %w: %w", r.domain, err, runtime.ErrInvalid)
		}
		req.Header = h.Header.Clone()
		if err := h.Authorizer.Authorize(ctx, req); err != nil {
			return err
		}
		resp, err := h.Client.Do(req)
		if err != nil {
			return err
		}
		if resp.StatusCode == http.StatusUnauthorized && len(asked) == 0 {
			_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, maxJSON)) // so that the connection serves again
			_ = resp.Body.Close()
			asked = append(asked, resp) //nolint:bodyclose // it is closed above
			if err := h.Authorizer.AddResponses(ctx, asked); err != nil {
				return err
			}
			continue
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return remoteerrors.NewUnexpectedStatusErr(resp)
		}
		return nil
	}
}
