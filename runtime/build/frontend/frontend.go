package frontend

import (
	"context"
	"errors"
	"maps"

	"github.com/moby/buildkit/frontend/dockerfile/builder"
	"github.com/moby/buildkit/frontend/dockerfile/version"
	"github.com/moby/buildkit/frontend/gateway/client"
)

// Build is BuildKit's Dockerfile frontend. A first line such as
// `# syntax=docker/dockerfile:1` makes that one fetch an image with another
// frontend and hand over to it, for each build. When the one here is as new as
// what is asked for, it does the work itself.
func Build(ctx context.Context, c client.Client) (*client.Result, error) {
	i := &interceptor{Client: c}
	res, err := builder.Build(ctx, i)
	if i.opts != nil {
		res, err = builder.Build(ctx, &optsOverride{Client: c, opts: i.opts})
	}
	return res, fixSuggestion(err)
}

// interceptor is where the frontend hands over to the one of an image.
type interceptor struct {
	client.Client
	opts map[string]string // of the hand-over, when it is not necessary
}

var errServedHere = errors.New("the frontend that is built in serves this syntax")

func (i *interceptor) Solve(ctx context.Context, req client.SolveRequest) (*client.Result, error) {
	if req.Frontend == "gateway.v0" && serves(version.Version(), req.FrontendOpt["source"]) {
		i.opts = maps.Clone(req.FrontendOpt)
		return nil, errServedHere
	}
	return i.Client.Solve(ctx, req)
}

// optsOverride has the options of a hand-over, "cmdline" among them: by that a frontend
// knows that it is the one that the syntax line names.
type optsOverride struct {
	client.Client
	opts map[string]string
}

func (a *optsOverride) BuildOpts() client.BuildOpts {
	o := a.Client.BuildOpts()
	o.Opts = a.opts
	return o
}
