package client

import (
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/moby/buildkit/solver/pb"

	"github.com/dhow-project/dhow/runtime/build/hostgateway"
	"github.com/dhow-project/dhow/stack"
)

// attributes are what BuildKit's Dockerfile frontend has to know of a build, but
// for its contexts. gateway is this machine's address as RUN sees it.
func attributes(b stack.Build, gateway string) (map[string]string, error) {
	a := map[string]string{
		"image-resolve-mode": pb.AttrImageResolveModePreferLocal,
	}
	if b.Pull {
		a["image-resolve-mode"] = pb.AttrImageResolveModeForcePull
	}
	set := func(key, value string) {
		if value != "" {
			a[key] = value
		}
	}
	set("target", b.Target)
	set("platform", strings.Join(b.Platforms, ","))
	for name, value := range b.Args {
		a["build-arg:"+name] = value
	}
	for name, value := range b.Labels {
		a["label:"+name] = value
	}
	if b.NoCache {
		a["no-cache"] = ""
	} else {
		set("no-cache", strings.Join(b.NoCacheFilter, ","))
	}
	switch b.Network {
	case "", "default":
	case "host", "none":
		a["force-network-mode"] = b.Network
	default:
		return nil, fmt.Errorf("network %s: a build has the default network, host or none", b.Network)
	}
	hosts, err := extraHosts(b.ExtraHosts, gateway)
	if err != nil {
		return nil, err
	}
	set("add-hosts", hosts)
	if b.ShmSize > 0 {
		a["shm-size"] = strconv.FormatInt(b.ShmSize, 10)
	}
	var limits []string
	for _, u := range b.Ulimits {
		limits = append(limits, fmt.Sprintf("%s=%d:%d", u.Name, u.Soft, u.Hard))
	}
	set("ulimit", strings.Join(limits, ","))
	attest(a, "provenance", b.Provenance)
	attest(a, "sbom", b.SBOM)
	return a, nil
}

// attest asks for a description of the image beside it.
func attest(a map[string]string, kind, how string) {
	switch how {
	case "", "false":
	case "true":
		a["attest:"+kind] = ""
	default:
		a["attest:"+kind] = how
	}
}

func extraHosts(hosts []string, gateway string) (string, error) {
	var out []string
	for _, h := range hosts {
		name, addr, _ := strings.Cut(h, "=")
		if addr == hostgateway.Name {
			if gateway == "" {
				return "", fmt.Errorf("extra host %s: the builder does not tell the address of its machine", name)
			}
			addr = gateway
		}
		addr = strings.Trim(addr, "[]")
		if net.ParseIP(addr) == nil {
			return "", fmt.Errorf("extra host %s: %q is not an address", name, addr)
		}
		out = append(out, name+"="+addr)
	}
	return strings.Join(out, ","), nil
}

// entitlements are the rights that a build asks the builder for.
func entitlements(b stack.Build) []string {
	out := append([]string(nil), b.Entitlements...)
	if b.Network == "host" {
		out = append(out, "network.host")
	}
	if b.Privileged {
		out = append(out, "security.insecure")
	}
	return out
}
