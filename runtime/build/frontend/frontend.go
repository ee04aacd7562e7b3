package frontend

import (
	"context"
	"errors"
	"maps"

	"github.com/moby/buildkit/frontend/dockerfile/builder"
	"github.com/moby/buildkit/frontend/dockerfile/version"
	"github.com/moby/buildkit/frontend/gateway/client"
)

// Build runs BuildKit's Dockerfile frontend. A `# syntax=docker/dockerfile:1` line
// normally makes every build fetch a frontend image and delegate to it. Build skips
// that if the built-in frontend is at least as new as the requested one.
func Build(ctx context.Context, c client.Client) (*client.Result, error) {
	i := &interceptor{Client: c}
	res, err := builder.Build(ctx, i)
	if i.opts != nil {
		res, err = builder.Build(ctx, &optsOverride{Client: c, opts: i.opts})
	}
	return res, fixSuggestion(err)
}

// interceptor catches the delegation to a frontend image.
type interceptor struct {
	client.Client
	opts map[string]string // options of the intercepted request; nil if there was none
}

var errServedHere = errors.New("the frontend that is built in serves this syntax")

func (i *interceptor) Solve(ctx context.Context, req client.SolveRequest) (*client.Result, error) {
	if req.Frontend == "gateway.v0" && serves(version.Version(), req.FrontendOpt["source"]) {
		i.opts = maps.Clone(req.FrontendOpt)
		return nil, errServedHere
	}
	return i.Client.Solve(ctx, req)
}

// optsOverride supplies the intercepted options. They include "cmdline", which tells
// the frontend that it is the one that the syntax line names.
type optsOverride struct {
	client.Client
	opts map[string]string
}

func (a *optsOverride) BuildOpts() client.BuildOpts {
	o := a.Client.BuildOpts()
	o.Opts = a.opts
	return o
}
