package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	gateway "github.com/moby/buildkit/frontend/gateway/client"
	"github.com/moby/buildkit/frontend/subrequests/lint"
	"github.com/moby/buildkit/solver/pb"
)

// check has BuildKit's linter read the Dockerfile of j.
func (s *solver) check(ctx context.Context, j *job) error {
	opt := j.opt
	opt.Exports, opt.CacheExports = nil, nil
	opt.FrontendAttrs = maps.Clone(opt.FrontendAttrs)
	opt.FrontendAttrs["requestid"] = lint.RequestLint
	opt.FrontendAttrs["frontend.caps"] = "moby.buildkit.frontend.subrequests"
	steps, drained := s.screen.follow(s.prefix(j), j.inputs.dockerfile, j.secret.lines())
	_, err := s.builder.Build(ctx, opt, "", func(ctx context.Context, c gateway.Client) (*gateway.Result, error) {
		res, err := s.result(ctx, c, j, c.BuildOpts().Opts)
		if err != nil {
			return nil, err
		}
		if err := json.Unmarshal(res.Metadata["result.json"], &j.lint); err != nil {
			return nil, fmt.Errorf("read what the linter says: %w", err)
		}
		return gateway.NewResult(), nil
	}, steps)
	<-drained
	if err != nil {
		return s.explain(j, err)
	}
	return nil
}

// report writes a line for each mistake; the error counts them.
func (s *solver) report(out io.Writer) error {
	var with []string
	n := 0
	for _, name := range slices.Sorted(maps.Keys(s.jobs)) {
		j := s.jobs[name]
		found := j.findings()
		if len(found) > 0 {
			with = append(with, name)
		}
		for _, line := range found {
			n++
			if _, err := fmt.Fprintln(out, line); err != nil {
				return err
			}
		}
	}
	switch n {
	case 0:
		_, err := fmt.Fprintln(out, "no mistakes found")
		return err
	case 1:
		return errors.New("1 mistake in the Dockerfile of service " + with[0])
	}
	return fmt.Errorf("%d mistakes in the Dockerfiles of %s", n, strings.Join(with, ", "))
}

// findings are lines such as "web/Dockerfile:3: StageNameCasing: Stage name 'B' should be lowercase".
func (j *job) findings() []string {
	file := relative(j.inputs.dockerfile)
	var out []string
	slices.SortStableFunc(j.lint.Warnings, func(a, b lint.Warning) int { return lineOf(a.Location) - lineOf(b.Location) })
	for _, w := range j.lint.Warnings {
		text := fmt.Sprintf("%s:%d: %s: %s", file, lineOf(w.Location), w.RuleName, w.Detail)
		if w.URL != "" {
			text += " (" + w.URL + ")"
		}
		out = append(out, text)
	}
	if e := j.lint.Error; e != nil {
		out = append(out, fmt.Sprintf("%s:%d: %s", file, lineOf(&e.Location), parseError.ReplaceAllString(e.Message, "")))
	}
	return out
}

func lineOf(l *pb.Location) int {
	if l == nil || len(l.Ranges) == 0 || l.Ranges[0].Start == nil {
		return 1
	}
	return int(l.Ranges[0].Start.Line)
}
