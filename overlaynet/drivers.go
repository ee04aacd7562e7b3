package overlaynet

import (
	"context"
	"log/slog"

	"github.com/dhow-project/dhow/overlaynet/datapath"
	"github.com/dhow-project/dhow/overlaynet/desired"
)

// Options of New.
type Options struct {
	RunDir string // names of links derive from it
	Log    *slog.Logger
	Source Source
	Links  Links
	Names  datapath.Names
	Rules  Rules
	Ports  Ports
}

// Links manages the kernel's links and namespaces. Package link implements it.
// All methods are idempotent and safe for concurrent use.
type Links interface {
	datapath.Links
	// SetSandbox creates or repairs a namespace and its plugs, and returns the
	// namespace's path. It does not touch what is intact.
	SetSandbox(ctx context.Context, id string, plugs []desired.Plug) (string, error)
	// Unplug removes one plug from a sandbox.
	Unplug(ctx context.Context, id string, p desired.Plug) error
	// Reroute replaces the default routes of a sandbox with those of its plugs.
	Reroute(ctx context.Context, id string, plugs []desired.Plug) error
	// RemoveSandbox removes a namespace and its links.
	RemoveSandbox(ctx context.Context, id string, plugs []desired.Plug) error
	// Sweep removes all other links and namespaces that have our mark, except the mesh.
	Sweep(ctx context.Context, segments []desired.Segment, sandboxes map[string][]desired.Plug) error
	// UplinkMTU returns the MTU of the link with the default route, or 0.
	UplinkMTU() int
	// Run keeps spare namespaces ready, and calls wake when one of our links is damaged.
	Run(ctx context.Context, wake func()) error
}

// Rules is the packet filter. Package lb implements it.
type Rules interface {
	datapath.Rules
	// Check rewrites the rules if the kernel's differ from those that were applied.
	Check(ctx context.Context) (repaired bool, err error)
	// Warnings explains what on this host interferes with the rules.
	Warnings() []string
	// Run calls wake when another process changes the ruleset.
	Run(ctx context.Context, wake func()) error
}
