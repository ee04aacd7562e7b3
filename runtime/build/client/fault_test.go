package client

import (
	"errors"
	"strings"
	"testing"
)

func TestOutsideOfTheContext(t *testing.T) {
	missing := "a is not in the context /c"
	for place, want := range map[string]string{
		"Dockerfile:2: COPY ../a /":            "; .. does not lead out",
		"Dockerfile:2: copy --link b ./../a /": "; .. does not lead out",
		"Dockerfile:2: COPY /etc/passwd /":     "; paths begin there",
		"Dockerfile:2: COPY /no/where /":       "",
		"Dockerfile:2: COPY a ../b":            "",
		"":                                     "",
	} {
		if got := outside(place, missing); !strings.HasPrefix(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: %q, want %q", place, got, want)
		}
	}
}

func TestReason(t *testing.T) {
	for warned, want := range map[string]string{
		`failed to receive status: rpc error: code = Unavailable desc = error reading from server: EOF`: "the builder, or the daemon, ended",
		`failed to solve: rpc error: code = Unknown desc = invalid port: "80/tpc"`:                      `invalid port: "80/tpc"`,
		`failed to solve: process "/bin/sh -c x" did not complete successfully: exit code: 3`:           "exit code: 3",
		`failed to solve: failed to calculate checksum of ref a::b: "/x": not found`:                    "x is not in the context",
		"error fetching x.git: git stderr:\nfatal: no access\n: exit status 128":                        "error fetching x.git: fatal: no access",
		`failed to solve: no SSH key "" forwarded from the client`:                                      "no ssh key is lent to this build",
		"failed to solve: secret npm: not found":                                                        "secret npm: not found among the secrets",
		"dockerfile parse error on line 1: unknown instruction: FROM\u00a0BUSYBOX":                      "there is a no-break space",
		"dockerfile parse error on line 1: unknown instruction: ```DOCKERFILE":                          "``` frames a text",
	} {
		if got := reason(errors.New(warned), "", false); !strings.HasPrefix(got, want) {
			t.Errorf("%s\ngives %q, not %q", warned, got, want)
		}
	}
}

// TestASilentRegistry takes the connection and says nothing.
func TestASilentRegistry(t *testing.T) {
	const why = `failed to do request: Head "https://127.0.0.1:1/v2/x/manifests/latest": net/http: timeout awaiting response headers`
	got := unresolved("127.0.0.1:1/x:latest", why, false)
	if want := "image 127.0.0.1:1/x:latest is not here, and registry 127.0.0.1:1 does not answer: timeout awaiting response headers; "; !strings.HasPrefix(got, want) {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
