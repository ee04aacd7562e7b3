package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/compose"
)

// bake is the file that `docker buildx bake` reads, as JSON.
type bake struct {
	Group  map[string]bakeGroup  `json:"group"`
	Target map[string]bakeTarget `json:"target"`
}

type bakeGroup struct {
	Targets []string `json:"targets"`
}

// bakeTarget has the names that buildx gives them.
type bakeTarget struct {
	Context       string            `json:"context,omitempty"`
	Contexts      map[string]string `json:"contexts,omitempty"`
	Dockerfile    string            `json:"dockerfile,omitempty"`
	Inline        string            `json:"dockerfile-inline,omitempty"`
	Args          map[string]string `json:"args,omitempty"`
	Labels        map[string]string `json:"labels,omitempty"`
	Tags          []string          `json:"tags,omitempty"`
	CacheFrom     []string          `json:"cache-from,omitempty"`
	CacheTo       []string          `json:"cache-to,omitempty"`
	Target        string            `json:"target,omitempty"`
	Secret        []string          `json:"secret,omitempty"`
	SSH           []string          `json:"ssh,omitempty"`
	Platforms     []string          `json:"platforms,omitempty"`
	Pull          bool              `json:"pull,omitempty"`
	NoCache       bool              `json:"no-cache,omitempty"`
	NoCacheFilter []string          `json:"no-cache-filter,omitempty"`
	Network       string            `json:"network,omitempty"`
	ShmSize       string            `json:"shm-size,omitempty"`
	Ulimits       []string          `json:"ulimits,omitempty"`
	Call          string            `json:"call,omitempty"`
	Entitlements  []string          `json:"entitlements,omitempty"`
	ExtraHosts    map[string]string `json:"extra-hosts,omitempty"`
	Output        []string          `json:"output,omitempty"`
	Attest        []string          `json:"attest,omitempty"`
}

// bakeFile is an order for docker's tools. The group default is what was asked
// for; other targets are what it builds on.
func bakeFile(o api.BuildOrder, asked []string) bake {
	targets := bakeNames(slices.Sorted(maps.Keys(o.Builds)))
	out := bake{Group: map[string]bakeGroup{"default": {}}, Target: map[string]bakeTarget{}}
	for _, name := range asked {
		out.Group["default"] = bakeGroup{Targets: append(out.Group["default"].Targets, targets[name])}
	}
	for name, b := range o.Builds {
		t := bakeBuild(b, targets)
		if o.Check {
			t.Call = "lint"
		} else {
			t.Output = []string{"type=docker"}
		}
		out.Target[targets[name]] = t
	}
	return out
}

// push makes the images of services go to their registries, as far as the file names them.
func (b bake) push(p *compose.Project, services []string) {
	for i, target := range b.Group["default"].Targets {
		if p.NamesImage(services[i]) {
			t := b.Target[target]
			t.Output = []string{"type=registry"}
			b.Target[target] = t
		}
	}
}

// bakeNames are targets by service: they have no dots.
func bakeNames(services []string) map[string]string {
	out, taken := map[string]string{}, map[string]bool{}
	for _, s := range services {
		name := strings.ReplaceAll(s, ".", "_")
		for taken[name] {
			name += "_"
		}
		out[s], taken[name] = name, true
	}
	return out
}

func bakeBuild(b stack.Build, targets map[string]string) bakeTarget {
	t := bakeTarget{
		Context: b.Context, Contexts: map[string]string{}, Dockerfile: b.Dockerfile, Inline: literal(b.Inline), Args: map[string]string{}, Labels: b.Labels,
		Tags: b.Tags, CacheFrom: b.CacheFrom, CacheTo: b.CacheTo, Target: b.Target, Platforms: b.Platforms, Pull: b.Pull,
		NoCache: b.NoCache, NoCacheFilter: b.NoCacheFilter, Network: b.Network, Entitlements: slices.Clone(b.Entitlements), ExtraHosts: map[string]string{},
	}
	for key, value := range b.Args {
		t.Args[key] = literal(value)
	}
	for key, from := range b.Contexts {
		if other, ok := strings.CutPrefix(from, "service:"); ok {
			from = "target:" + targets[other]
		}
		t.Contexts[key] = from
	}
	for _, s := range b.Secrets {
		if s.Env != "" {
			t.Secret = append(t.Secret, fmt.Sprintf("id=%s,type=env,env=%s", s.ID, s.Env))
		} else {
			t.Secret = append(t.Secret, fmt.Sprintf("id=%s,type=file,src=%s", s.ID, s.File))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(b.SSH)) {
		t.SSH = append(t.SSH, strings.TrimSuffix(id+"="+b.SSH[id], "="))
	}
	for _, u := range b.Ulimits {
		t.Ulimits = append(t.Ulimits, fmt.Sprintf("%s=%d:%d", u.Name, u.Soft, u.Hard))
	}
	for _, h := range b.ExtraHosts {
		name, addr, _ := strings.Cut(h, "=")
		t.ExtraHosts[name] = addr
	}
	if b.ShmSize > 0 {
		t.ShmSize = fmt.Sprint(b.ShmSize)
	}
	if b.Privileged {
		t.Entitlements = append(t.Entitlements, "security.insecure")
	}
	for _, at := range []struct{ kind, how string }{{"provenance", b.Provenance}, {"sbom", b.SBOM}} {
		switch at.how {
		case "":
		case "true":
			t.Attest = append(t.Attest, "type="+at.kind)
		default:
			t.Attest = append(t.Attest, "type="+at.kind+","+at.how)
		}
	}
	return t
}

// literal keeps bake from replacing variables in text.
func literal(text string) string { return strings.ReplaceAll(text, "${", "$${") }
