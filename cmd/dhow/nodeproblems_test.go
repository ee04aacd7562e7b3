package main

import (
	"strings"
	"testing"

	"github.com/dhow-project/dhow/internal/table"
)

func TestNodeListShowsProblems(t *testing.T) {
	healthy := nodeRow{ID: "a", Hostname: "n1"}
	troubled := nodeRow{ID: "b", Hostname: "n2", Problems: []string{
		"4789/udp blocked: open it",
		"network: busy",
		"the disk of /d is full: prune",
		"the kernel module br_netfilter is missing: load it",
	}}
	const labels = "4789/udp blocked, network, disk full\n"
	for _, c := range []struct {
		name      string
		o         table.Options
		row       nodeRow
		want, not string
		hint      bool
	}{
		{"healthy", table.Options{Width: -1}, healthy, "ENGINE VERSION\n", "PROBLEMS", false},
		{"healthy as JSON", table.Options{Format: "json"}, healthy, `"Self":false}`, "Problems", false},
		{"pipe", table.Options{Width: -1}, troubled, "   " + labels, "open it", true},
		{"down", table.Options{Width: -1}, nodeRow{Hostname: "n2", Status: "Down", Problems: troubled.Problems}, "last known: " + labels, "open it", true},
		{"narrow terminal", table.Options{Width: 80}, troubled, "\nproblem on n2: " + labels, "PROBLEMS", true},
		{"JSON", table.Options{Format: "json"}, troubled, `"Problems":["4789/udp blocked: open it",`, "problem on", false},
	} {
		var out, hint strings.Builder
		a := &app{out: &out, err: &hint}
		if err := a.printNodes(c.o, []nodeRow{healthy, c.row}); err != nil {
			t.Fatal(err)
		}
		if got := out.String(); !strings.Contains(got, c.want) || strings.Contains(got, c.not) {
			t.Errorf("%s: want %q and no %q in\n%s", c.name, c.want, c.not, got)
		}
		if strings.Contains(hint.String(), "node inspect --pretty n2") != c.hint {
			t.Errorf("%s: stderr has %q", c.name, hint.String())
		}
	}
}
