package main

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/moby/moby/api/types/swarm"
	"github.com/spf13/cobra"

	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/internal/table"
)

// clusterPort is where nodes reach each other unless told otherwise.
const clusterPort = "2377"

func swarmCmd(a *app) *cobra.Command {
	return group("swarm", "The cluster: open, join, leave, settings, snapshots",
		"  dhow swarm init --advertise-addr 10.0.0.1\n  dhow swarm join-token worker\n  dhow swarm snapshot save state.snap",
		swarmInitCmd(a), swarmJoinCmd(a), swarmLeaveCmd(a), swarmTakeoverCmd(a), swarmTokenCmd(a), swarmUpdateCmd(a), swarmCACmd(a), swarmInspectCmd(a), snapshotCmd(a))
}

// placeFlags say where a node is found by the others.
type placeFlags struct{ listen, advertise, dataPath, availability string }

func (f *placeFlags) register(c *cobra.Command) {
	fl := c.Flags()
	fl.StringVar(&f.listen, "listen-addr", "0.0.0.0:"+clusterPort, "`ADDRESS[:PORT]` or interface to listen on for other nodes")
	fl.StringVar(&f.advertise, "advertise-addr", "", "`ADDRESS[:PORT]`, host name or interface where other nodes reach this one")
	fl.StringVar(&f.dataPath, "data-path-addr", "", "`ADDRESS` or interface for traffic between containers (default: --advertise-addr)")
	fl.StringVar(&f.availability, "availability", "active", "of this node for tasks: active, pause or drain")
	mustComplete(c.RegisterFlagCompletionFunc("availability", cobra.FixedCompletions([]string{"active", "pause", "drain"}, cobra.ShellCompDirectiveNoFileComp)))
}

// clusterFlags are the settings of a cluster. Those that were not given stay as they are.
type clusterFlags struct {
	history    int64
	expiry     time.Duration
	snapshot   uint64
	autolock   bool
	heartbeat  time.Duration
	externalCA []string
	keepOld    uint64
	workers    string
	vnis       string
}

func (f *clusterFlags) register(c *cobra.Command) {
	fl := c.Flags()
	fl.Int64Var(&f.history, "task-history-limit", 5, "ended tasks to keep for each container slot")
	fl.DurationVar(&f.expiry, "cert-expiry", 90*24*time.Hour, "validity of node certificates; they are renewed before it is over")
	fl.Uint64Var(&f.snapshot, "snapshot-interval", 4096, "changes between two snapshots of the log")
	fl.StringVar(&f.workers, "worker-requests", "all", "what may be asked on workers: all, or none: the cluster's commands on managers only")
	fl.StringVar(&f.vnis, "vni-range", "", "`FIRST-LAST`: VXLAN identifiers of new networks (default 65536-16777215)")
	fl.BoolVar(&f.autolock, "autolock", false, "lock managers until a key is given (not there yet: refused)")
	fl.DurationVar(&f.heartbeat, "dispatcher-heartbeat", 0, "not supported: losses are noticed in about 2 s")
	fl.StringArrayVar(&f.externalCA, "external-ca", nil, "not supported: the cluster signs its certificates itself")
	fl.Uint64Var(&f.keepOld, "max-snapshots", 0, "not supported: dhow swarm snapshot save keeps one where you like")
	for _, name := range []string{"dispatcher-heartbeat", "external-ca", "max-snapshots"} {
		mustHide(c, name)
	}
}

// apply writes the given flags to spec.
func (f *clusterFlags) apply(c *cobra.Command, spec *swarm.Spec) error {
	given := c.Flags().Changed
	switch {
	case f.autolock:
		return usagef("--autolock: dhow does not lock managers yet; the keys in the data directory are readable by root only")
	case given("dispatcher-heartbeat"):
		return usagef("--dispatcher-heartbeat is not supported: a lost node is noticed in about 2 s, and its lease is 5 s")
	case given("external-ca"):
		return usagef("--external-ca is not supported: the cluster signs its certificates itself")
	case given("max-snapshots") && f.keepOld != 0:
		return usagef("--max-snapshots is not supported: dhow swarm snapshot save keeps one where you like")
	case f.workers != "all" && f.workers != "none":
		return usagef("--worker-requests %s: use all or none", f.workers)
	case given("task-history-limit") && f.history < 0:
		return usagef("--task-history-limit %d: a history without a limit is not supported", f.history)
	}
	if given("task-history-limit") {
		spec.Orchestration.TaskHistoryRetentionLimit = &f.history
	}
	for flag, value := range map[string]string{"worker-requests": f.workers, "vni-range": f.vnis} {
		if !given(flag) {
			continue
		}
		if spec.Labels == nil {
			spec.Labels = map[string]string{}
		}
		spec.Labels["dhow."+flag] = value
	}
	if given("cert-expiry") {
		spec.CAConfig.NodeCertExpiry = f.expiry
	}
	if given("snapshot-interval") {
		spec.Raft.SnapshotInterval = f.snapshot
	}
	return nil
}

func swarmInitCmd(a *app) *cobra.Command {
	var req swarm.InitRequest
	var place placeFlags
	var set clusterFlags
	var pools []string
	c := &cobra.Command{
		Use: "init", Short: "Open this node's cluster to others", Args: cobra.NoArgs,
		Long: `Open this node's cluster to others: it listens for them, and prints how they join. Stacks that run
here go on.

With --force-new-cluster a manager that has lost most of the others goes on alone, with the state
that it has: the way out when a majority of the managers is gone for good. The other nodes join it
again by themselves. Former managers come back as workers; dhow node promote restores their role.

Networks get their addresses from --default-addr-pool, else from the ranges that dhow daemon
--address-pool has. A pool of IPv6 is cut into networks of a /64.`,
		Example: "  dhow swarm init --advertise-addr 10.0.0.1\n  dhow swarm init --advertise-addr eth1 --data-path-addr eth2\n" +
			"  dhow swarm init --default-addr-pool 10.20.0.0/14 --default-addr-pool-mask-length 24\n  dhow swarm init --force-new-cluster",
		RunE: func(cmd *cobra.Command, _ []string) error {
			req.ListenAddr, req.AdvertiseAddr, req.DataPathAddr = place.listen, place.advertise, place.dataPath
			req.Availability = swarm.NodeAvailability(place.availability)
			for _, p := range pools {
				prefix, err := netip.ParsePrefix(p)
				if err != nil {
					return usagef("--default-addr-pool %s: use a subnet such as 10.20.0.0/16", p)
				}
				req.DefaultAddrPool = append(req.DefaultAddrPool, prefix)
			}
			if err := set.apply(cmd, &req.Spec); err != nil {
				return err
			}
			return a.swarmInit(cmd.Context(), req)
		},
	}
	place.register(c)
	set.register(c)
	c.Flags().BoolVar(&req.ForceNewCluster, "force-new-cluster", false, "go on alone with this node's state, when most managers are lost")
	c.Flags().Uint32Var(&req.DataPathPort, "data-path-port", 0, "UDP `PORT` of traffic between containers, 1024 to 49151 (default 4789)")
	c.Flags().StringArrayVar(&pools, "default-addr-pool", nil, "`SUBNET` that networks get their addresses from; several may be given")
	c.Flags().Uint32Var(&req.SubnetSize, "default-addr-pool-mask-length", 24, "size of each IPv4 network in the pools")
	return c
}

func (a *app) swarmInit(ctx context.Context, req swarm.InitRequest) error {
	c, err := a.startedDaemon(ctx)
	if err != nil {
		return err
	}
	id, err := c.InitSwarm(ctx, req)
	if err != nil {
		return err
	}
	fmt.Fprintf(a.out, "The cluster is open to other nodes; this node, %s, is a manager.\n\n", id)
	if err := a.printJoin(ctx, c, "worker"); err != nil {
		return err
	}
	fmt.Fprintln(a.out, "To add a manager, run `dhow swarm join-token manager` here and follow what it says.")
	return nil
}

// changeSwarm reads the settings, changes and writes them; when somebody else did so meanwhile, again.
func (a *app) changeSwarm(ctx context.Context, c *client.Client, u client.SwarmUpdate, change func(*swarm.Spec) error) error {
	for try := 1; ; try++ {
		sw, err := c.Swarm(ctx)
		if err != nil {
			return err
		}
		if err := change(&sw.Spec); err != nil {
			return err
		}
		err = c.UpdateSwarm(ctx, sw.Version.Index, sw.Spec, u)
		if !client.IsConflict(err) || try == attempts {
			return err
		}
	}
}

func swarmUpdateCmd(a *app) *cobra.Command {
	var set clusterFlags
	c := &cobra.Command{
		Use: "update", Short: "Change settings of the cluster", Args: cobra.NoArgs,
		Example: "  dhow swarm update --task-history-limit 2\n  dhow swarm update --cert-expiry 720h\n  dhow swarm update --vni-range 5000-5999     of new networks; others keep theirs",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().NFlag() == 0 {
				return usagef("nothing to change: give a flag")
			}
			c, err := a.daemonClient(cmd.Context())
			if err != nil {
				return err
			}
			if err := a.changeSwarm(cmd.Context(), c, client.SwarmUpdate{}, func(spec *swarm.Spec) error { return set.apply(cmd, spec) }); err != nil {
				return err
			}
			fmt.Fprintln(a.out, "Cluster updated.")
			return nil
		},
	}
	set.register(c)
	return c
}

func swarmInspectCmd(a *app) *cobra.Command {
	var format string
	c := &cobra.Command{
		Use: "inspect", Short: "Print the settings of the cluster", Args: cobra.NoArgs,
		Long: `Print the settings of the cluster.

DefaultAddrPool is empty, and SubnetSize is 0, unless dhow swarm init was given --default-addr-pool.
Networks then take their addresses from dhow daemon --address-pool or from the built-in ranges.
dhow network ls shows the subnets in use.`,
		Example: "  dhow swarm inspect\n  dhow swarm inspect --format '{{.ID}}'",
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.daemonClient(cmd.Context())
			if err != nil {
				return err
			}
			sw, err := c.Swarm(cmd.Context())
			if err != nil {
				return err
			}
			if format != "" {
				return table.Print(a.out, table.Options{Format: format}, []any{sw.ClusterInfo}, []table.Column[any]{})
			}
			return printJSON(a.out, sw.ClusterInfo) // without the tokens: join-token prints those
		},
	}
	c.Flags().StringVar(&format, "format", "", "json (one object a line), or a Go template")
	return c
}
