package classic

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"strings"

	"github.com/moby/buildkit/session/auth"
	"google.golang.org/grpc"

	"github.com/dhow-project/dhow/stack"
)

// registryLogins answers BuildKit with the logins that came with the request. It
// fetches tokens itself: it knows the certificates and mirrors of the daemon.
type registryLogins struct {
	auth.UnimplementedAuthServer
	byHost map[string]login
}

type login struct {
	Username, Password, Auth, IdentityToken, ServerAddress string
}

// readLogins reads the header X-Registry-Config. Docker passes over what it cannot read, as old clients send much.
func readLogins(header string) *registryLogins {
	l := &registryLogins{byHost: map[string]login{}}
	header = strings.TrimRight(strings.NewReplacer("+", "-", "/", "_").Replace(header), "=")
	data, err := base64.RawURLEncoding.DecodeString(header)
	if err != nil {
		return l
	}
	var all map[string]login
	if json.Unmarshal(data, &all) != nil {
		return l
	}
	for key, one := range all {
		l.byHost[stack.RegistryHost(key)] = one
	}
	return l
}

// Register offers them in a session.
func (l *registryLogins) Register(s *grpc.Server) { auth.RegisterAuthServer(s, l) }

// Credentials are empty for a registry without a login.
func (l *registryLogins) Credentials(_ context.Context, req *auth.CredentialsRequest) (*auth.CredentialsResponse, error) {
	one := l.byHost[stack.RegistryHost(req.Host)]
	if one.IdentityToken != "" {
		return &auth.CredentialsResponse{Secret: one.IdentityToken}, nil
	}
	if one.Username == "" && one.Auth != "" {
		if data, err := base64.StdEncoding.DecodeString(one.Auth); err == nil {
			one.Username, one.Password, _ = strings.Cut(string(data), ":")
		}
	}
	return &auth.CredentialsResponse{Username: one.Username, Secret: one.Password}, nil
}
