package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/spf13/cobra"

	"github.com/dhow-project/dhow/api/client"
)

func swarmCACmd(a *app) *cobra.Command {
	var rotate, detach, quiet bool
	var cert, key string
	var expiry time.Duration
	c := &cobra.Command{
		Use: "ca", Short: "Print the root certificate, or replace it", Args: cobra.NoArgs,
		Long: `Print the certificate of the cluster's authority, which every node trusts. With --rotate a new
one takes its place: nodes get certificates of it while both are trusted, then the old one is not
any more. Join tokens are new then, too.`,
		Example: "  dhow swarm ca\n  dhow swarm ca --rotate",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !rotate && (cert != "" || key != "" || detach || cmd.Flags().Changed("cert-expiry")) {
				return usagef("--ca-cert, --ca-key, --cert-expiry and --detach go with --rotate")
			}
			c, err := a.daemonClient(cmd.Context())
			if err != nil {
				return err
			}
			if rotate {
				if err := a.rotateCA(cmd.Context(), c, cert, key, expiry); err != nil || detach {
					return err
				}
				if err := a.rotated(cmd.Context(), c, quiet); err != nil {
					return err
				}
			}
			sw, err := c.Swarm(cmd.Context())
			if err != nil {
				return err
			}
			fmt.Fprint(a.out, sw.TLSInfo.TrustRoot)
			return nil
		},
	}
	fl := c.Flags()
	fl.BoolVar(&rotate, "rotate", false, "replace it; returns when every node has a certificate of the new one")
	fl.BoolVarP(&detach, "detach", "d", false, "return when the rotation has begun")
	fl.BoolVarP(&quiet, "quiet", "q", false, "no progress")
	fl.StringVar(&cert, "ca-cert", "", "`FILE` of the new root certificate, PEM (not supported yet: refused)")
	fl.StringVar(&key, "ca-key", "", "`FILE` of its key, PEM (not supported yet: refused)")
	fl.DurationVar(&expiry, "cert-expiry", 0, "validity of node certificates")
	return c
}

func (a *app) rotateCA(ctx context.Context, c *client.Client, certFile, keyFile string, expiry time.Duration) error {
	if (certFile == "") != (keyFile == "") {
		return usagef("--ca-cert and --ca-key go together")
	}
	var cert, key []byte
	if certFile != "" {
		var errs [2]error
		cert, errs[0] = os.ReadFile(certFile)
		key, errs[1] = os.ReadFile(keyFile)
		if err := errors.Join(errs[:]...); err != nil {
			return err
		}
	}
	return a.changeSwarm(ctx, c, client.SwarmUpdate{}, func(spec *swarm.Spec) error {
		spec.CAConfig.ForceRotate++
		spec.CAConfig.SigningCACert, spec.CAConfig.SigningCAKey = string(cert), string(key)
		if expiry != 0 {
			spec.CAConfig.NodeCertExpiry = expiry
		}
		return nil
	})
}

// pollInterval is the pause between two requests that wait for a slow change.
const pollInterval = 500 * time.Millisecond

// rotated waits for the end of a rotation.
func (a *app) rotated(ctx context.Context, c *client.Client, quiet bool) error {
	said := false
	for {
		sw, err := c.Swarm(ctx)
		if err != nil && !client.IsUnavailable(err) {
			return err
		}
		if err == nil && !sw.RootRotationInProgress {
			return nil
		}
		if !quiet && !said {
			say(a.err, "waiting until all nodes that are up have a certificate of the new root\n")
			said = true
		}
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
