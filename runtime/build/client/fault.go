package client

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/distribution/reference"
	gateway "github.com/moby/buildkit/frontend/gateway/pb"
	"github.com/moby/buildkit/solver/errdefs"
	"github.com/moby/buildkit/util/suggest"
	digest "github.com/opencontainers/go-digest"
)

// explain says which line of which Dockerfile failed, and why.
func (s *solver) explain(j *job, err error) error {
	place := j.inputs.location(err)
	text := reason(err, j.inputs.dir, j.build.Pull)
	if m := noMetadata.FindStringSubmatch(err.Error()); m != nil {
		if by := s.producerOf(j, m[1]); by != "" {
			text = fmt.Sprintf("service %s builds this image: `additional_contexts: {%q: \"service:%s\"}` below build makes it first", by, familiar(m[1]), by)
		}
	}
	text = string(hide([]byte(text+outside(place, text)), j.secret.lines()))
	if place != "" {
		text = place + ": " + text
	}
	if tail := s.screen.tail(vertexOf(err)); tail != "" {
		text += "\n" + tail
	}
	return fmt.Errorf("service %s: %s", j.name, text)
}

// producerOf is the other service of the order that builds an image, by the image's
// name or its own; "": none does.
func (s *solver) producerOf(j *job, image string) string {
	for _, name := range slices.Sorted(maps.Keys(s.jobs)) {
		for _, tag := range append([]string{name}, s.jobs[name].build.Tags...) {
			if ref, err := reference.ParseNormalizedNamed(tag); err == nil && name != j.name && reference.TagNameOnly(ref).String() == image {
				return name
			}
		}
	}
	return ""
}

// familiar is an image's name as people write it.
func familiar(image string) string {
	return strings.TrimSuffix(strings.TrimPrefix(strings.TrimPrefix(image, "docker.io/"), "library/"), ":latest")
}

// upwards and absolute are paths in an instruction that look as if they led out of the context.
var (
	upwards  = regexp.MustCompile(`: (?i:COPY|ADD) (\S+ )*(\./)?\.\./\S* \S`) // the last path is one of the image
	absolute = regexp.MustCompile(`: (?i:COPY|ADD) (--\S+ )*(/\S+) `)
)

// outside explains COPY ../a and COPY /etc/a, of which BuildKit only says that a
// is missing.
func outside(place, text string) string {
	if !strings.Contains(text, "is not in the context") {
		return ""
	}
	if upwards.MatchString(place) {
		return "; .. does not lead out of it: let context be the directory above, or name that in additional_contexts"
	}
	if m := absolute.FindStringSubmatch(place); m != nil {
		if _, err := os.Lstat(m[2]); err == nil {
			return "; paths begin there, not at / of this machine"
		}
	}
	return ""
}

func vertexOf(err error) digest.Digest {
	var v *errdefs.VertexError
	if errors.As(err, &v) {
		return digest.Digest(v.Digest)
	}
	return ""
}

var parseError = regexp.MustCompile(`dockerfile parse error on line (\d+): `)

// location is the Dockerfile and the line, such as "web/Dockerfile:3: RUN make".
func (in *inputs) location(err error) string {
	file := relative(in.dockerfile)
	if found := errdefs.Sources(err); len(found) > 0 && len(found[0].Ranges) > 0 && found[0].Info != nil {
		first := int(found[0].Ranges[0].Start.Line)
		lines := strings.Split(string(found[0].Info.Data), "\n")
		if first > 0 && first <= len(lines) {
			return fmt.Sprintf("%s:%d: %s", file, first, instruction(lines[first-1:]))
		}
	}
	if m := parseError.FindStringSubmatch(err.Error()); m != nil {
		return file + ":" + m[1]
	}
	return ""
}

// relative shortens a path below the working directory.
func relative(file string) string {
	if wd, err := os.Getwd(); err == nil {
		if rel, err := filepath.Rel(wd, file); err == nil && filepath.IsLocal(rel) {
			return rel
		}
	}
	return file
}

// instruction is the first of lines, which may go on in the next one.
func instruction(lines []string) string {
	text := strings.TrimSpace(lines[0])
	if rest, more := strings.CutSuffix(text, `\`); more {
		return strings.TrimSpace(rest) + " ..."
	}
	return text
}

// wrappings matches the prefixes that BuildKit puts before an error's cause.
var wrappings = regexp.MustCompile(`^((failed to solve|failed to run Build function|failed to load LLB|failed to compute cache key|failed to read dockerfile|failed to load cache key|Unknown|process ".*" did not complete successfully):|rpc error: code = \w+ desc =) `)

var (
	gitStderr     = regexp.MustCompile(`(?s)git stderr:\s*(.*?)\s*: exit status \d+`)
	missingSecret = regexp.MustCompile(`^secret \S+: not found$`)
	notInContext  = regexp.MustCompile(`failed to calculate checksum of ref \S+: "(.*)": not found`)
	noMetadata    = regexp.MustCompile(`failed to resolve source metadata for (\S+): (.*)`)
	cutOff        = regexp.MustCompile(`code = Unavailable desc = (error reading from server|connection error|transport is closing|closing transport)`)
	noAnswer      = regexp.MustCompile(`dial tcp(?: \S+)?: .*|no such host|i/o timeout|TLS handshake timeout|timeout awaiting response headers`)
)

// reason is the error without where it was. pull says that the registry was to
// be asked, also for an image that is here.
func reason(err error, context string, pull bool) string {
	var exit *gateway.ExitError
	if errors.As(err, &exit) && exit.ExitCode != gateway.UnknownExitStatus {
		return fmt.Sprintf("exit code %d%s", exit.ExitCode, killed(exit.ExitCode))
	}
	text := err.Error()
	if cutOff.MatchString(text) {
		return "the builder, or the daemon, ended in the middle of the build; type it again: finished steps are kept"
	}
	for {
		short := wrappings.ReplaceAllString(text, "")
		if short == text {
			break
		}
		text = short
	}
	text = gitStderr.ReplaceAllString(parseError.ReplaceAllString(text, ""), "$1")
	if m := notInContext.FindStringSubmatch(text); m != nil {
		return absent(context, strings.TrimPrefix(m[1], "/"))
	}
	if m := noMetadata.FindStringSubmatch(text); m != nil {
		return unresolved(m[1], m[2], pull)
	}
	switch {
	case strings.HasSuffix(text, "no build stage in current context"):
		return "before it there has to be a FROM, which names the image to begin with"
	case strings.HasPrefix(text, "no SSH key "):
		return "no ssh key is lent to this build: `dhow build --ssh default`, or `ssh: [default]` below build, lends those of your agent"
	case missingSecret.MatchString(text):
		return text + " among the secrets below build"
	case strings.HasPrefix(text, "unknown instruction: ```"):
		return "``` frames a text that was copied from a page; remove the line"
	case strings.HasPrefix(text, "unknown instruction: ") && strings.Contains(text, "\u00a0"):
		return "there is a no-break space in this line, as pages and word processors have it: type a blank instead"
	}
	return text
}

// killed explains the code of a process that SIGKILL ended.
func killed(code uint32) string {
	if code == 137 {
		return ", killed: perhaps for want of memory"
	}
	return ""
}

// unresolved says why a base image could not be had.
func unresolved(image, why string, pull bool) string {
	host, _, _ := strings.Cut(image, "/")
	short := strings.TrimPrefix(strings.TrimPrefix(image, "docker.io/"), "library/")
	switch {
	case pull && noAnswer.MatchString(why):
		return fmt.Sprintf("registry %s does not answer, which --pull or `pull: true` asks for a newer %s: %s", host, short, noAnswer.FindString(why))
	case noAnswer.MatchString(why):
		return fmt.Sprintf("image %s is not here, and registry %s does not answer: %s; check the network, or bring the image as a file with `dhow load -i FILE`", short, host, noAnswer.FindString(why))
	case strings.Contains(why, "401") || strings.Contains(why, "403") || strings.Contains(why, "authorization failed") || strings.Contains(why, "failed to authorize"):
		return fmt.Sprintf("registry %s denies access to image %s: it may not exist, or `dhow login %s` is needed: %s", host, short, host, why)
	case strings.HasSuffix(why, "not found"):
		return fmt.Sprintf("registry %s has no image %s", host, short)
	}
	return fmt.Sprintf("image %s: %s", short, why)
}

// absent says why a path of COPY or ADD is not in the context, although it may be
// in the directory.
func absent(context, path string) string {
	if context == "" {
		return fmt.Sprintf("%s is not in the context", path)
	}
	full := filepath.Join(context, path)
	if to, out := escapesContext(context, path); out {
		return fmt.Sprintf("%s is a link that leaves the context %s, to %s: copy what it leads to into the context, or name its directory in additional_contexts", path, context, to)
	}
	if _, err := os.Lstat(full); err == nil {
		return fmt.Sprintf("%s is not in the context %s: .dockerignore leaves it out", path, context)
	}
	return fmt.Sprintf("%s is not in the context %s%s", path, context, misspelt(context, path))
}

// misspelt names the file beside a missing one that may be meant.
func misspelt(context, path string) string {
	dir, name := filepath.Split(path)
	entries, err := os.ReadDir(filepath.Join(context, dir))
	if err != nil {
		return ""
	}
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	if like, ok := suggest.Search(name, names, true); ok {
		return " (did you mean " + dir + like + "?)"
	}
	return ""
}

// escapesContext tells whether a link on the way to path leads out of the context.
func escapesContext(context, path string) (to string, out bool) {
	root, err := filepath.EvalSymlinks(context)
	if err != nil {
		return "", false
	}
	at := root
	for part := range strings.SplitSeq(filepath.Clean(path), "/") {
		at = filepath.Join(at, part)
		to, err := os.Readlink(at)
		if err != nil {
			continue
		}
		if !filepath.IsAbs(to) {
			to = filepath.Join(filepath.Dir(at), to)
		}
		if rel, err := filepath.Rel(root, to); err != nil || !filepath.IsLocal(rel) {
			return to, true
		}
		at = to
	}
	return "", false
}
