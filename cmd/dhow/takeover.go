package main

import (
	"fmt"

	"github.com/spf13/cobra"
)

func swarmTakeoverCmd(a *app) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "takeover", Short: "Let this copy of a node replace the original", Args: cobra.NoArgs,
		Long: `Let this machine, which was refused as a copy of a node, be that node from now on.
Switch the original off first; it is refused if it returns. Services continue with the
volumes of this copy, without what the original has written since the copy was made.
To run both machines, use dhow swarm join on the copy instead.`,
		Example: "  dhow swarm takeover\n  dhow swarm takeover --force",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !force {
				if err := a.confirm(cmd.Context(), "Services will use the volumes of this copy, which may be older than the original's."); err != nil {
					return err
				}
			}
			c, err := a.daemonClient(cmd.Context())
			if err != nil {
				return err
			}
			if err := c.TakeOverNode(cmd.Context()); err != nil {
				return err
			}
			fmt.Fprintln(a.out, "This machine is the node now.")
			return nil
		},
	}
	c.Flags().BoolVarP(&force, "force", "f", false, "do not ask")
	return c
}
