package main

import (
	"slices"
	"strings"

	"github.com/dhow-project/dhow/internal/table"
)

const (
	// maxProblemLabel is the length of the longest label of a problem.
	maxProblemLabel = 32
	// problemColumnWidth is the narrowest terminal with room for the column PROBLEMS.
	problemColumnWidth = 120
)

func isDiskFull(problem string) bool { return strings.HasPrefix(problem, "the disk of ") }

// problemLabel shortens a node's problem, which reads "label: explanation and remedy".
// Only a full disk and the problems of container networks come without a label.
func problemLabel(problem string) string {
	label, _, found := strings.Cut(problem, ": ")
	switch {
	case isDiskFull(problem):
		return "disk full"
	case found && len(label) <= maxProblemLabel:
		return label
	}
	return "network"
}

func problemLabels(r nodeRow) string {
	var labels []string
	for _, p := range r.Problems {
		if label := problemLabel(p); !slices.Contains(labels, label) {
			labels = append(labels, label)
		}
	}
	if r.Status == "Down" && len(labels) > 0 { // they may have been mended, or be why it is down
		return "last known: " + strings.Join(labels, ", ")
	}
	return strings.Join(labels, ", ")
}

// printNodes prints the list of nodes. If any has problems, the table gets one more
// column. A narrow terminal gets lines below the table instead.
func (a *app) printNodes(o table.Options, rows []nodeRow) error {
	troubled := slices.DeleteFunc(slices.Clone(rows), func(r nodeRow) bool { return len(r.Problems) == 0 })
	if len(troubled) == 0 || o.Format != "" && o.Format != "table" {
		return table.Print(a.out, o, rows, nodeColumns)
	}
	columns, narrow := nodeColumns, o.Width >= 0 && o.Width < problemColumnWidth
	if !narrow {
		columns = append(slices.Clone(columns), table.Column[nodeRow]{Head: "PROBLEMS", Value: problemLabels, Min: maxProblemLabel})
	}
	if err := table.Print(a.out, o, rows, columns); err != nil {
		return err
	}
	if narrow {
		for _, r := range troubled {
			say(a.out, "problem on %s: %s\n", r.Hostname, problemLabels(r))
		}
	}
	say(a.err, "for causes and remedies: dhow node inspect --pretty %s\n", uniqueRef(troubled[0], rows))
	return nil
}

// uniqueRef returns a node's host name, or its ID if another node has that name too.
func uniqueRef(node nodeRow, all []nodeRow) string {
	if slices.ContainsFunc(all, func(r nodeRow) bool { return r.Hostname == node.Hostname && r.ID != node.ID }) {
		return node.ID
	}
	return node.Hostname
}
