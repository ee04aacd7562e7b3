package frontend

import (
	"strconv"
	"strings"

	"github.com/distribution/reference"
)

// image is the name under which BuildKit's own frontend is published.
const image = "docker.io/docker/dockerfile"

// serves reports whether the built-in frontend of version have, such as "1.28.0",
// can replace the image in a syntax line. An image pinned by digest is never
// replaced. "labs" had extra features only in earlier releases.
func serves(have, syntax string) bool {
	ref, err := reference.ParseNormalizedNamed(syntax)
	if err != nil || ref.Name() != image {
		return false
	}
	if _, exact := ref.(reference.Digested); exact {
		return false
	}
	tagged, ok := ref.(reference.Tagged)
	if !ok {
		return true
	}
	tag, _ := strings.CutSuffix(tagged.Tag(), "-labs")
	return tag == "latest" || tag == "labs" || !newer(tag, have)
}

// newer reports whether tag is newer than have. A missing component means the
// latest, so "1" is the latest 1.x. A tag that is not a version counts as newer.
func newer(tag, have string) bool {
	have, _, _ = strings.Cut(have, "-")
	here := strings.Split(have, ".")
	for i, part := range strings.Split(tag, ".") {
		n, err := strconv.Atoi(part)
		if err != nil || i >= len(here) {
			return true
		}
		if h, err := strconv.Atoi(here[i]); err != nil || n != h {
			return err != nil || n > h
		}
	}
	return false
}
