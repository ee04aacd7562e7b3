package classic

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/containerd/platforms"
	"github.com/distribution/reference"
	"github.com/moby/buildkit/client"
	"github.com/moby/buildkit/frontend/dockerui"
	"github.com/moby/buildkit/util/entitlements"

	"github.com/dhow-project/dhow/runtime/build/hostgateway"
)

// request is what POST /build asks for, in its query.
type request struct {
	id      string // for POST /build/cancel
	session string // that the client opened by itself; "": the context is in the body or at remote
	remote  string // address of the context
	quiet   bool   // only the image's ID

	dockerfile string
	tags       []string          // canonical: docker.io/library/web:latest
	attrs      map[string]string // of BuildKit's Dockerfile frontend
	gateway    bool              // an extra host has the machine's own address
	allowed    []string          // entitlements
	limits     Limits
	caches     []string // images whose cache is used
	export     client.ExportEntry
}

// statusError is an answer other than 500.
type statusError struct {
	status int
	error
}

func (e statusError) Unwrap() error { return e.error }

func badRequest(format string, args ...any) error {
	return statusError{http.StatusBadRequest, fmt.Errorf(format, args...)}
}

// isSet is true for what Docker takes for true.
func isSet(q url.Values, key string) bool {
	v := strings.ToLower(strings.TrimSpace(q.Get(key)))
	return !slices.Contains([]string{"", "0", "no", "false", "none"}, v)
}

// parse reads the query of POST /build.
func parse(q url.Values) (*request, error) {
	r := &request{
		id: q.Get("buildid"), session: q.Get("session"), remote: q.Get("remote"), quiet: isSet(q, "q"),
		dockerfile: strings.TrimPrefix(path.Clean("/"+q.Get("dockerfile")), "/"),
		attrs:      map[string]string{},
	}
	if r.dockerfile == "" {
		r.dockerfile = "Dockerfile"
	}
	r.attrs["filename"] = r.dockerfile
	for _, read := range []func(url.Values) error{refused, r.readRemote, r.readTags, r.readMaps, r.readBase, r.readRun, r.readLimits, r.readOutputs} {
		if err := read(q); err != nil {
			return nil, err
		}
	}
	return r, nil
}

// refused names what would otherwise be ignored.
func refused(q url.Values) error {
	if isSet(q, "squash") {
		return badRequest("squash is not offered: use a Dockerfile of several stages")
	}
	if len(q["securityopt"]) > 0 {
		return badRequest("security options are not supported on linux")
	}
	if i := q.Get("isolation"); i != "" && i != "default" {
		return badRequest("unsupported isolation: %q", i)
	}
	if v := q.Get("version"); v != "" && v != "1" && v != "2" {
		return badRequest("invalid version %q", v)
	}
	return nil
}

// readRemote reads where the context is, if it is not in the body.
func (r *request) readRemote(url.Values) error {
	switch r.remote {
	case "", clientSession, uploadRequest:
		return nil
	}
	if _, git, err := dockerui.DetectGitContext(r.remote, nil); git {
		if err != nil {
			return badRequest("remote %q: %w", r.remote, err)
		}
		return nil
	}
	if _, _, web := dockerui.DetectHTTPContext(r.remote); !web {
		return badRequest("remote %q: want the address of a Git repository, or of an archive or a Dockerfile on a web server", r.remote)
	}
	return nil
}

// clientSession says that the context is in the session that the client has opened.
const clientSession = "client-session"

func (r *request) readTags(q url.Values) error {
	for _, t := range q["t"] {
		if t == "" {
			continue
		}
		name, err := reference.ParseNormalizedNamed(t)
		if err != nil {
			return badRequest("%q: %w", t, err)
		}
		if _, ok := name.(reference.Canonical); ok {
			return badRequest("%q: a build makes a name with a tag, not with a digest", t)
		}
		if full := reference.TagNameOnly(name).String(); !slices.Contains(r.tags, full) {
			r.tags = append(r.tags, full)
		}
	}
	return nil
}

// readMaps reads arguments, labels and images to take cache from, which are JSON.
func (r *request) readMaps(q url.Values) error {
	var args map[string]*string // null: named without a value, where the client has no such variable
	var labels map[string]string
	for key, into := range map[string]any{"buildargs": &args, "labels": &labels, "cachefrom": &r.caches} {
		if v := q.Get(key); v != "" {
			if err := json.Unmarshal([]byte(v), into); err != nil {
				return badRequest("read %s: %w", key, err)
			}
		}
	}
	for k, v := range args {
		if v != nil {
			r.attrs["build-arg:"+k] = *v
		}
	}
	for k, v := range labels {
		r.attrs["label:"+k] = v
	}
	return nil
}

// readBase reads what decides about stages and their base images.
func (r *request) readBase(q url.Values) error {
	r.attrs["image-resolve-mode"] = "local"
	if isSet(q, "pull") {
		r.attrs["image-resolve-mode"] = "pull"
	}
	if isSet(q, "nocache") {
		r.attrs["no-cache"] = ""
	}
	if t := q.Get("target"); t != "" {
		r.attrs["target"] = t
	}
	if p := q.Get("platform"); p != "" {
		if _, err := platforms.Parse(p); err != nil {
			return badRequest("platform %q: %w", p, err)
		}
		r.attrs["platform"] = p
	}
	return nil
}

// readRun reads what RUN sees of the machine.
func (r *request) readRun(q url.Values) error {
	switch n := q.Get("networkmode"); n {
	case "", "default", "bridge":
	case "host":
		r.allowed = append(r.allowed, entitlements.EntitlementNetworkHost.String())
		r.attrs["force-network-mode"] = n
	case "none":
		r.attrs["force-network-mode"] = n
	default:
		return badRequest("network %q: a build has the default network, \"host\" or \"none\"", n)
	}
	var hosts []string
	for _, h := range q["extrahosts"] {
		name, addr, ok := strings.Cut(h, ":")
		if eq := strings.IndexByte(h, '='); eq >= 0 && eq < len(name) {
			name, addr, ok = strings.Cut(h, "=")
		}
		if !ok || name == "" || addr == "" {
			return badRequest("extra host %q: want NAME:ADDRESS", h)
		}
		r.gateway = r.gateway || addr == hostgateway.Name
		hosts = append(hosts, name+"="+strings.Trim(addr, "[]"))
	}
	if len(hosts) > 0 {
		r.attrs["add-hosts"] = strings.Join(hosts, ",")
	}
	if s := q.Get("shmsize"); s != "" && s != "0" {
		if n, err := strconv.ParseInt(s, 10, 64); err != nil || n < 0 {
			return badRequest("shmsize %q: want a number of bytes", s)
		}
		r.attrs["shm-size"] = s
	}
	if p := q.Get("cgroupparent"); p != "" {
		r.attrs["cgroup-parent"] = p
	}
	return r.readUlimits(q.Get("ulimits"))
}

func (r *request) readUlimits(text string) error {
	if text == "" {
		return nil
	}
	var limits []struct {
		Name       string
		Soft, Hard int64
	}
	if err := json.Unmarshal([]byte(text), &limits); err != nil {
		return badRequest("read ulimits: %w", err)
	}
	out := make([]string, 0, len(limits))
	for _, l := range limits {
		out = append(out, fmt.Sprintf("%s=%d:%d", l.Name, l.Soft, l.Hard))
	}
	if len(out) > 0 {
		r.attrs["ulimit"] = strings.Join(out, ",")
	}
	return nil
}

// readOutputs reads where the result goes: into the image store, unless a
// client of BuildKit says another place.
func (r *request) readOutputs(q url.Values) error {
	r.export = client.ExportEntry{Type: "moby", Attrs: map[string]string{}}
	if text := q.Get("outputs"); text != "" {
		var outputs []struct {
			Type  string
			Attrs map[string]string
		}
		if err := json.Unmarshal([]byte(text), &outputs); err != nil {
			return badRequest("read outputs: %w", err)
		}
		if len(outputs) > 1 {
			return badRequest("a build has one output, not %d", len(outputs))
		}
		if len(outputs) == 1 {
			r.export.Type = outputs[0].Type
			for k, v := range outputs[0].Attrs {
				r.export.Attrs[k] = v
			}
			if r.export.Type == "cacheonly" {
				r.export.Type = ""
			}
		}
	}
	if r.export.Type == "moby" && len(r.tags) > 0 {
		r.export.Attrs["name"] = strings.Join(r.tags, ",")
	}
	return nil
}

// statusOf returns the answer's status for err.
func statusOf(err error) int {
	var s statusError
	if errors.As(err, &s) {
		return s.status
	}
	if lineOf(err) != "" {
		return http.StatusBadRequest // the Dockerfile says something wrong
	}
	return http.StatusInternalServerError
}
