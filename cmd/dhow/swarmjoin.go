package main

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/moby/moby/api/types/swarm"
	"github.com/spf13/cobra"

	"github.com/dhow-project/dhow/api/client"
)

// printJoin prints the command that adds a node of a role.
func (a *app) printJoin(ctx context.Context, c *client.Client, role string) error {
	sw, err := c.Swarm(ctx)
	if err != nil {
		return err
	}
	info, err := c.Info(ctx)
	if err != nil {
		return err
	}
	addr := joinAddr(ctx, c, info.Swarm)
	token := map[string]string{"worker": sw.JoinTokens.Worker, "manager": sw.JoinTokens.Manager}[role]
	fmt.Fprintf(a.out, "To add a %s, run on it:\n\n    dhow swarm join --token %s %s\n\n", role, token, addr)
	return nil
}

// joinAddr returns the host name or present address of a manager. A manager knows its own
// best. A worker picks one that the leader reaches, because another may have moved.
func joinAddr(ctx context.Context, c *client.Client, info swarm.Info) string {
	if i := slices.IndexFunc(info.RemoteManagers, func(m swarm.Peer) bool { return m.NodeID == info.NodeID }); i >= 0 {
		return info.RemoteManagers[i].Addr
	}
	addr := ""
	for _, m := range info.RemoteManagers {
		n, err := c.Node(ctx, m.NodeID, client.Reading{})
		if err == nil && n.ManagerStatus != nil && n.ManagerStatus.Reachability == swarm.ReachabilityReachable {
			if _, err := netip.ParseAddrPort(m.Addr); err != nil {
				return m.Addr // a host name
			}
			return n.ManagerStatus.Addr
		}
		addr = m.Addr
	}
	return addr
}

func swarmJoinCmd(a *app) *cobra.Command {
	var place placeFlags
	var token string
	c := &cobra.Command{
		Use: "join ADDRESS[:PORT]...", Short: "Make this node part of a cluster", Args: cobra.MinimumNArgs(1),
		Long: `Make this node part of a cluster, as a worker or a manager: the token says which. Any manager's
address will do, several may be given. Stacks of this node's own must have been taken down.

On a node that is already a member, it looks for the node's cluster at the addresses. Use this when
machines have new addresses and do not find each other. It needs no token. The node keeps its ID,
role, availability, tasks and volumes; the address flags that you give replace its earlier ones.`,
		Example: "  dhow swarm join --token DHOWTKN-1-... 10.0.0.1:2377\n  dhow swarm join --token DHOWTKN-1-... --advertise-addr n2.example.com n1.example.com\n" +
			"  dhow swarm join 10.0.5.1 10.0.5.2     on a member: the others are there now",
		RunE: func(cmd *cobra.Command, args []string) error {
			req := swarm.JoinRequest{AdvertiseAddr: place.advertise, DataPathAddr: place.dataPath,
				RemoteAddrs: args, JoinToken: strings.Join(strings.Fields(token), ""), Availability: swarm.NodeAvailability(place.availability)}
			if cmd.Flags().Changed("listen-addr") { // otherwise a member keeps its own
				req.ListenAddr = place.listen
			}
			return a.swarmJoin(cmd.Context(), req)
		},
	}
	place.register(c)
	c.Flags().StringVar(&token, "token", "", "join token, from dhow swarm join-token")
	return c
}

func (a *app) swarmJoin(ctx context.Context, req swarm.JoinRequest) error {
	c, err := a.startedDaemon(ctx)
	if err != nil {
		return err
	}
	info, err := c.Info(ctx)
	member := info.Swarm.LocalNodeState != swarm.LocalNodeStateInactive
	switch {
	case err != nil:
		return err
	case member:
		err = c.RejoinSwarm(ctx, req)
	case req.JoinToken == "":
		return hinted{usagef("--token is missing"), "dhow swarm join-token worker     on a manager"}
	default:
		err = c.JoinSwarm(ctx, req)
	}
	if err != nil {
		return err
	}
	if info, err = c.Info(ctx); err != nil {
		return err
	}
	role := "worker"
	if info.Swarm.ControlAvailable {
		role = "manager"
	}
	fmt.Fprintf(a.out, "This node is part of the cluster, as a %s.\n", role)
	if member {
		if _, err := c.Node(ctx, info.Swarm.NodeID, client.Reading{}); err != nil {
			fmt.Fprintln(a.out, "No leader answers yet. Start the other managers, or repeat this command with their addresses.")
		}
	}
	return nil
}

func swarmLeaveCmd(a *app) *cobra.Command {
	var force bool
	c := &cobra.Command{
		Use: "leave", Short: "Take this node out of its cluster", Args: cobra.NoArgs,
		Long: `Take this node out of its cluster. Its tasks are replaced on other nodes; volumes and images stay.
A manager has to be demoted first, or leave with --force: the others must then keep a majority.`,
		Example: "  dhow swarm leave\n  dhow node demote self && dhow swarm leave",
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.daemonClient(cmd.Context())
			if err != nil {
				return err
			}
			if err := c.LeaveSwarm(cmd.Context(), force); err != nil {
				return err
			}
			fmt.Fprintln(a.out, "Node left the cluster.")
			return nil
		},
	}
	c.Flags().BoolVarP(&force, "force", "f", false, "also as a manager")
	return c
}

func swarmTokenCmd(a *app) *cobra.Command {
	var rotate, quiet bool
	c := &cobra.Command{
		Use: "join-token worker|manager", Short: "Print how a node joins, or replace the token", Args: cobra.ExactArgs(1),
		Example:   "  dhow swarm join-token worker\n  dhow swarm join-token -q manager\n  dhow swarm join-token --rotate worker     the old one is worth nothing then",
		ValidArgs: []string{"worker", "manager"},
		RunE: func(cmd *cobra.Command, args []string) error {
			role := args[0]
			if role != "worker" && role != "manager" {
				return usagef("%s: use worker or manager", role)
			}
			c, err := a.daemonClient(cmd.Context())
			if err != nil {
				return err
			}
			if rotate {
				u := client.SwarmUpdate{RotateWorkerToken: role == "worker", RotateManagerToken: role == "manager"}
				if err := a.changeSwarm(cmd.Context(), c, u, func(*swarm.Spec) error { return nil }); err != nil {
					return err
				}
			}
			if !quiet {
				return a.printJoin(cmd.Context(), c, role)
			}
			sw, err := c.Swarm(cmd.Context())
			if err != nil {
				return err
			}
			fmt.Fprintln(a.out, map[string]string{"worker": sw.JoinTokens.Worker, "manager": sw.JoinTokens.Manager}[role])
			return nil
		},
	}
	c.Flags().BoolVar(&rotate, "rotate", false, "make a new token; nodes that have joined stay")
	c.Flags().BoolVarP(&quiet, "quiet", "q", false, "print the token only")
	return c
}

// attempts bounds how often a change is tried again that met another one.
const attempts = 5
