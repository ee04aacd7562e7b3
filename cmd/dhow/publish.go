package main

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/stack"
	"github.com/dhow-project/dhow/stack/compose"
)

type publishFlags struct {
	quiet, vars, pin bool
	version          string
}

func publishCmd(a *app) *cobra.Command {
	var f publishFlags
	c := &cobra.Command{
		Use: "publish NAME", Short: "Send the stack's files and the images that they build to a registry",
		Long: `Send the stack's files and the images that they build to a registry, so that others can run it:
dhow -f oci://NAME up, or docker compose -f oci://NAME up. The files go as they are typed. Variables
take their values where the stack runs, but a password that is written in a file can be read by all
who may read NAME.`,
		Example: "  dhow publish registry.example/shop/stack:1.4\n  dhow publish --resolve-image-digests registry.example/shop/stack:1.4\n  dhow -f oci://registry.example/shop/stack:1.4 up",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.publish(cmd.Context(), strings.TrimPrefix(args[0], compose.Published), f)
		},
	}
	fl := c.Flags()
	fl.BoolVarP(&f.quiet, "quiet", "q", false, "no progress")
	fl.BoolVar(&f.pin, "resolve-image-digests", false, "who runs the stack gets the images that the registries have now")
	fl.BoolVar(&f.vars, "with-env", false, "also send the files that env_file names")
	fl.StringVar(&f.version, "oci-version", "", "accepted for scripts: 1.0 or 1.1; what is sent fits both")
	fl.BoolP("yes", "y", false, "accepted for scripts: dhow does not ask")
	return c
}

func (a *app) publish(ctx context.Context, name string, f publishFlags) error {
	if !slices.Contains([]string{"", "1.0", "1.1"}, f.version) {
		return usagef("--oci-version %s: use 1.0 or 1.1", f.version)
	}
	if err := compose.CheckPublished(name); err != nil { // images would be pushed before the registry says so
		return err
	}
	p, err := a.load(ctx)
	if err != nil {
		return err
	}
	b, err := p.Bundle(f.vars)
	if err != nil {
		return err
	}
	c, err := a.startedDaemon(ctx)
	if err != nil {
		return err
	}
	if err := a.pushAll(ctx, c, b.Images, f.quiet); err != nil {
		return err
	}
	if f.pin {
		if err := pin(ctx, c, &b); err != nil {
			return err
		}
	}
	digest, err := c.PushFiles(ctx, api.Publication{Name: name, Files: b.Files}, loginFor(name))
	if err != nil {
		return err
	}
	for _, path := range b.Local {
		say(a.err, "warning: %v does not go along: who runs the stack needs one of its own\n", filepath.Clean(path))
	}
	say(a.err, "published %v: %v\n", name, digest)
	return nil
}

// pin asks the registries for the digests of the stack's images.
func pin(ctx context.Context, c *client.Client, b *compose.Bundle) (err error) {
	digests := map[string]string{}
	for _, service := range slices.Sorted(maps.Keys(b.Services)) {
		image := b.Services[service]
		if digests[image] != "" {
			continue
		}
		if digests[image], err = c.ImageDigest(ctx, image, loginFor(image)); err != nil {
			return err
		}
	}
	return b.Pin(digests)
}

// loginFor is the user's own for the registry of an image or a published stack.
func loginFor(name string) *stack.RegistryAuth {
	if l, ok := registryLogins(name)[stack.RegistryOf(name)]; ok {
		return &l
	}
	return nil
}

// fetcher gets published stacks, each once: a watch loads the files again and again.
func (a *app) fetcher(ctx context.Context, daemon func(context.Context) (*client.Client, error)) func(string) ([]stack.File, error) {
	return func(name string) ([]stack.File, error) {
		if files, ok := a.fetched[name]; ok {
			return files, nil
		}
		c, err := daemon(ctx)
		if err != nil {
			return nil, err
		}
		files, err := c.PullFiles(ctx, name, loginFor(name))
		if err != nil {
			return nil, err
		}
		if a.fetched == nil {
			a.fetched = map[string][]stack.File{}
		}
		a.fetched[name] = files
		return files, nil
	}
}
