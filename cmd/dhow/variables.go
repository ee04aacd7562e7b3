package main

import (
	"strings"

	"github.com/dhow-project/dhow/stack/compose"
)

// variables are those of files and then of flags, as KEY=VALUE. KEY alone is
// taken from this environment; what is not set here stays KEY, which leaves it out.
func (a *app) variables(files, flags []string) ([]string, error) {
	var out []string
	for _, file := range files {
		vars, warnings, err := compose.EnvFile(file, a.env)
		if err != nil {
			return nil, err
		}
		a.warn(warnings)
		out = append(out, vars...)
	}
	for _, e := range flags {
		key, _, given := strings.Cut(e, "=")
		if key == "" {
			return nil, usagef("--env %s: use KEY=VALUE or KEY", e)
		}
		for _, kv := range a.env {
			if k, _, _ := strings.Cut(kv, "="); !given && k == key {
				e = kv
				break
			}
		}
		out = append(out, e)
	}
	return out, nil
}
