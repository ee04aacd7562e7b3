package client

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/moby/buildkit/exporter/containerimage/exptypes"
	gateway "github.com/moby/buildkit/frontend/gateway/client"
	"github.com/moby/buildkit/solver/pb"
)

// linked builds j on images of other services. They have been built, so that
// their steps are in the cache: what j gets is the steps, not the name of an
// image, which could be another one by now, or one of a registry.
func (s *solver) linked(j *job) gateway.BuildFunc {
	return func(ctx context.Context, c gateway.Client) (*gateway.Result, error) {
		return s.result(ctx, c, j, c.BuildOpts().Opts)
	}
}

func (s *solver) result(ctx context.Context, c gateway.Client, j *job, attrs map[string]string) (*gateway.Result, error) {
	attrs = maps.Clone(attrs)
	given := map[string]*pb.Definition{}
	if d := j.inputs.definition; d != nil {
		def, err := d.Marshal(ctx)
		if err != nil {
			return nil, err
		}
		given["dockerfile"] = def.ToPB()
	}
	for _, name := range slices.Sorted(maps.Keys(j.inputs.linked)) {
		base := s.jobs[j.inputs.linked[name]]
		its := maps.Clone(base.opt.FrontendAttrs)
		delete(its, "no-cache") // that was for the first time
		delete(its, "platform")
		if p := attrs["platform"]; p != "" {
			its["platform"] = p
		}
		res, err := s.result(ctx, c, base, its)
		if err != nil {
			return nil, err
		}
		if err := setNamedContext(ctx, res, name, attrs, given); err != nil {
			return nil, fmt.Errorf("context %s: %w", name, err)
		}
	}
	return c.Solve(ctx, gateway.SolveRequest{Frontend: frontend, FrontendOpt: attrs, FrontendInputs: given})
}

// setNamedContext makes the result of a build the context called name, for each platform.
func setNamedContext(ctx context.Context, res *gateway.Result, name string, attrs map[string]string, given map[string]*pb.Definition) error {
	for id, ref := range res.Refs {
		if err := giveOne(ctx, ref, name+"::"+id, res.Metadata[exptypes.ExporterImageConfigKey+"/"+id], attrs, given); err != nil {
			return err
		}
	}
	if res.Ref == nil {
		return nil
	}
	config := res.Metadata[exptypes.ExporterImageConfigKey]
	if config == nil { // of a build for one platform that was named
		for k, v := range res.Metadata {
			if strings.HasPrefix(k, exptypes.ExporterImageConfigKey+"/") {
				config = v
			}
		}
	}
	return giveOne(ctx, res.Ref, name, config, attrs, given)
}

func giveOne(ctx context.Context, ref gateway.Reference, id string, config []byte, attrs map[string]string, given map[string]*pb.Definition) error {
	attrs["context:"+id] = "input:" + id
	if config != nil {
		meta, err := json.Marshal(map[string][]byte{exptypes.ExporterImageConfigKey: config})
		if err != nil {
			return err
		}
		attrs["input-metadata:"+id] = string(meta)
	}
	if ref == nil { // an image of nothing
		attrs["context:"+id] = "docker-image://scratch"
		return nil
	}
	state, err := ref.ToState()
	if err != nil {
		return err
	}
	def, err := state.Marshal(ctx)
	if err != nil {
		return err
	}
	given[id] = def.ToPB()
	return nil
}
