package compose

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/dhow-project/dhow/stack"
)

// Ports reads a port as a flag gives it, in the short form of an item of ports:
// "8080:80", "127.0.0.1:53:53/udp", "80".
func Ports(text string) ([]stack.Port, error) {
	list, err := types.ParsePortConfig(text)
	if err != nil {
		return nil, err
	}
	out := make([]stack.Port, 0, len(list))
	for _, p := range list {
		port := stack.Port{HostIP: strings.Trim(p.HostIP, "[]"), Protocol: p.Protocol, Mode: p.Mode, ContainerPort: uint16(p.Target)} //nolint:gosec // it was read as a port
		if !publishAt(&port, p.Published) {
			return nil, fmt.Errorf("host port %q is out of range", p.Published)
		}
		out = append(out, port)
	}
	if len(out) == 0 {
		return nil, errors.New("there is no port in it")
	}
	return out, nil
}

// EnvFile reads a file of variables as KEY=VALUE, sorted; env serves those that it
// mentions. The warnings are about those that are not set.
func EnvFile(file string, env []string) (vars, warnings []string, err error) {
	s := &settings{}
	if s.cwd, err = os.Getwd(); err != nil {
		return nil, nil, err
	}
	found := map[string]string{}
	if err := s.readEnvFile(file, "", found, among(environment(env), found)); err != nil {
		return nil, nil, err
	}
	for _, key := range slices.Sorted(maps.Keys(found)) {
		vars = append(vars, key+"="+found[key])
	}
	return vars, s.warn, nil
}
