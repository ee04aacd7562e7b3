package main

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/docker/go-units"
	"github.com/moby/moby/api/types/container"
	"github.com/spf13/cobra"

	"github.com/dhow-project/dhow/api"
	"github.com/dhow-project/dhow/api/client"
	"github.com/dhow-project/dhow/api/follow"
	"github.com/dhow-project/dhow/internal/table"
	"github.com/dhow-project/dhow/internal/wallclock"
	"github.com/dhow-project/dhow/runtime"
	"github.com/dhow-project/dhow/stack"
)

// psRow is a line of `dhow ps`, with docker compose's field names.
type psRow struct {
	Command    string
	CreatedAt  string
	ExitCode   int
	Health     string
	ID         string
	Image      string
	Labels     string
	Mounts     string
	Name       string
	Names      string
	Networks   string
	Ports      string
	Project    string
	Publishers []publisher
	RunningFor string
	Service    string
	State      string
	Status     string
	Message    string // what the task waits for, or why it failed
	Node       string // hostname; "" for one node alone

	idle  bool // it does not run, and needs no attention
	stays bool // it has ended, and its service does not ask for another start
}

// publisher is one published port.
type publisher struct {
	URL           string
	TargetPort    uint16
	PublishedPort uint16
	Protocol      string
}

func psCmd(a *app) *cobra.Command {
	var o table.Options
	var all, services bool
	var status []string
	c := &cobra.Command{
		Use: "ps [SERVICE...]", Short: "List the containers of the stack",
		Long: `List the containers of the stack on all nodes, and tasks that wait for something with what they
wait for. One that could not be started says why.

Containers that have ended are listed with --all only; a line on standard error tells how many there
are. They stay ended, on a cluster as on one machine, unless their service has restart: or
deploy.restart_policy. (In Swarm the default is to start them again.) What a lost node ran starts on
another one in any case.

A node that does not answer within 2 s is left out: a line on standard error says so, and the exit
code stays 0.`,
		Example: "  dhow ps\n  dhow ps --all --format json\n  dhow ps --format '{{.Name}} {{.Health}}'",
		Aliases: []string{"list"}, ValidArgsFunction: a.completeServices,
		RunE: func(cmd *cobra.Command, args []string) error {
			rows, err := a.psRows(cmd.Context(), args, all || len(status) > 0)
			if err != nil {
				return err
			}
			var hidden []psRow
			switch {
			case len(status) > 0:
				rows = slices.DeleteFunc(rows, func(r psRow) bool { return !slices.Contains(status, r.State) })
			case !all:
				rows, hidden = withoutIdle(rows)
			}
			if services {
				return a.printServices(rows)
			}
			if o.Quiet {
				for _, r := range rows {
					if r.ID != "" {
						fmt.Fprintln(a.out, r.ID)
					}
				}
				return nil
			}
			if err := table.Print(a.out, a.fit(o), rows, a.psColumns(rows)); err != nil {
				return err
			}
			if o.Format == "" || o.Format == "table" {
				a.reportHidden(hidden)
			}
			return nil
		},
	}
	listFlags(c, &o)
	c.Flags().BoolVarP(&all, "all", "a", false, "also containers that have ended, and those of dhow run")
	c.Flags().BoolVar(&services, "services", false, "print names of services")
	c.Flags().StringArrayVar(&status, "status", nil, "only these: created, running, paused, restarting, exited, pending")
	return c
}

var psColumns = []table.Column[psRow]{
	{Head: "NAME", Value: func(r psRow) string { return r.Name }},
	{Head: "IMAGE", Value: func(r psRow) string { return r.Image }, Min: 12},
	{Head: "SERVICE", Value: func(r psRow) string { return r.Service }},
	{Head: "STATUS", Value: func(r psRow) string {
		if r.Message != "" {
			return r.Status + ": " + r.Message
		}
		return r.Status
	}, Min: 24},
	{Head: "PORTS", Value: func(r psRow) string { return r.Ports }, Min: 16},
}

// psColumns has the node of each container when there are several.
func (a *app) psColumns(rows []psRow) []table.Column[psRow] {
	if !slices.ContainsFunc(rows, func(r psRow) bool { return r.Node != "" }) {
		return psColumns
	}
	node := table.Column[psRow]{Head: "NODE", Value: func(r psRow) string { return r.Node }}
	return slices.Insert(slices.Clone(psColumns), 3, node)
}

func (a *app) printServices(rows []psRow) error {
	seen := map[string]bool{}
	for _, r := range rows {
		if !seen[r.Service] {
			seen[r.Service] = true
			fmt.Fprintln(a.out, r.Service)
		}
	}
	return nil
}

// withoutIdle splits rows into those listed by default and those that need --all.
func withoutIdle(rows []psRow) (listed, hidden []psRow) {
	for _, r := range rows {
		if r.idle {
			hidden = append(hidden, r)
		} else {
			listed = append(listed, r)
		}
	}
	return listed, hidden
}

// reportHidden says how many containers a list lacks, so that an empty one is not
// taken for a stack that is gone.
func (a *app) reportHidden(hidden []psRow) {
	if len(hidden) == 0 {
		return
	}
	what := "1 container that does not run"
	if len(hidden) > 1 {
		what = fmt.Sprintf("%d containers that do not run", len(hidden))
	}
	why := ""
	if slices.ContainsFunc(hidden, func(r psRow) bool { return r.stays }) {
		why = "; without restart: or deploy.restart_policy what has ended stays so"
	}
	say(a.err, "not listed: %s (dhow ps --all)%s\n", what, why)
	a.reportRebooted(hidden)
}

// reportRebooted names the services that a reboot has left stopped.
func (a *app) reportRebooted(hidden []psRow) {
	var services []string
	for _, r := range hidden {
		if r.stays && r.Message == runtime.MachineDown && !slices.Contains(services, r.Service) {
			services = append(services, r.Service)
		}
	}
	if len(services) == 0 {
		return
	}
	say(a.err, "stopped by a reboot or power cut: %s\n", strings.Join(services, ", "))
	say(a.err, "  try: dhow -p %s start %s (and set restart: unless-stopped for the next time)\n", hidden[0].Project, strings.Join(services, " "))
}

func (a *app) psRows(ctx context.Context, args []string, all bool) ([]psRow, error) {
	c, name, services, unknown := a.target(ctx, args)
	if c == nil {
		return nil, unknown
	}
	// A container of `dhow run` may be of a service, or a stack, that is not up.
	list, err := a.cluster.Containers(ctx, follow.Selector{Stack: name, Services: args, Stopped: true, OneOffs: follow.WithOneOffs})
	if err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(ct follow.Container) bool {
		return ct.OneOff() && !all || !ct.OneOff() && !slices.Contains(services, ct.Service())
	})
	var st api.StackStatus
	switch {
	case unknown == nil:
		if st, err = c.Stack(ctx, name); err != nil {
			return nil, err
		}
	case len(list) == 0 && (len(args) > 0 || !client.IsNotFound(unknown)):
		return nil, unknown
	}
	tasks := map[string]*stack.Task{} // by container
	for i := range st.Tasks {
		tasks[st.Tasks[i].Status.ContainerID] = &st.Tasks[i]
	}
	var rows []psRow
	has := map[string]bool{}
	for _, ct := range list {
		has[ct.ID] = true
		row := containerRow(name, ct)
		if len(st.Nodes) > 0 || a.cluster.Several() {
			row.Node = ct.Node.Hostname
		}
		switch t := tasks[ct.ID]; {
		case waitsToStart(ct, t):
			row.Message = t.Status.Message
		case !ct.Alive():
			row.idle = true
			row.ended(t, st.Stack.Services[row.Service].Container.Restart)
		case t != nil && ct.State == container.StatePaused:
			row.Message = t.Status.Message // why a request has to wait, for example for a backup
		}
		rows = append(rows, row)
	}
	for id, n := range st.Nodes {
		if _, silent := a.cluster.Unlisted(id); silent {
			n.Down = true // the managers may not have noticed yet
			st.Nodes[id] = n
		}
	}
	for _, t := range st.Tasks {
		if (t.Status.ContainerID == "" || !has[t.Status.ContainerID]) && slices.Contains(services, t.Service) && shows(st, t) {
			rows = append(rows, taskRow(st, t))
		}
	}
	sort.SliceStable(rows, func(i, j int) bool {
		if rows[i].Name != rows[j].Name {
			return rows[i].Name < rows[j].Name
		}
		return rows[i].Node < rows[j].Node
	})
	return rows, nil
}

// waitsToStart reports whether a container's node holds its start back.
func waitsToStart(ct follow.Container, t *stack.Task) bool {
	pending := ct.State == container.StateCreated || ct.State == container.StateRestarting
	return pending && t != nil && strings.HasPrefix(t.Status.Message, "waits for ")
}

// ended adds the task's reason to the row of a container that does not run.
func (r *psRow) ended(t *stack.Task, policy stack.RestartPolicy) {
	if t == nil || t.Desired != stack.DesiredRun {
		return
	}
	switch t.Status.State {
	case stack.TaskFailed:
		if t.Status.NotStarted {
			r.idle, r.Message = false, cause(t.Status.Message, r.Name)
			return
		}
		r.Message = strings.TrimLeft(strings.TrimPrefix(t.Status.Message, fmt.Sprintf("exit code %d", r.ExitCode)), ",: ")
	case stack.TaskCompleted:
	default:
		return
	}
	r.stays = policy.Condition == "" || policy.Condition == "no"
}

// cause shortens the error of a failed start to fit a row. It drops the prefixes
// that only repeat the row.
func cause(message, name string) string {
	for _, on := range []string{
		"start container " + name + ": ", "network of " + name + ": ",
		"runc run failed: ", "unable to start container process: ", "error during container init: ",
	} {
		message = strings.TrimPrefix(message, on)
	}
	return message
}

var exited = regexp.MustCompile(`^Exited \((\d+)\)`)

func containerRow(project string, ct follow.Container) psRow {
	r := psRow{
		ID: ct.ID, Name: ct.Name(), Names: ct.Name(), Image: ct.Image, Command: strconv.Quote(ct.Command),
		Project: project, Service: ct.Service(), State: string(ct.State), Status: ct.Status,
		CreatedAt:  time.Unix(ct.Created, 0).Format("2006-01-02 15:04:05 -0700 MST"),
		RunningFor: units.HumanDuration(wallclock.Since(time.Unix(ct.Created, 0))) + " ago",
		Publishers: []publisher{},
	}
	if m := exited.FindStringSubmatch(ct.Status); m != nil {
		r.ExitCode, _ = strconv.Atoi(m[1])
	}
	for _, h := range []string{"healthy", "unhealthy", "starting"} {
		if strings.Contains(ct.Status, "("+h+")") || strings.Contains(ct.Status, "(health: "+h+")") {
			r.Health = h
		}
	}
	if ct.Health != nil && r.Health == "" && ct.Health.Status != "none" {
		r.Health = string(ct.Health.Status)
	}
	for _, k := range slices.Sorted(maps.Keys(ct.Labels)) {
		r.Labels = strings.TrimPrefix(r.Labels+","+k+"="+ct.Labels[k], ",")
	}
	for _, m := range ct.Mounts {
		source := m.Name
		if source == "" {
			source = m.Source
		}
		r.Mounts = strings.TrimPrefix(r.Mounts+","+source, ",")
	}
	if ct.NetworkSettings != nil {
		r.Networks = strings.Join(slices.Sorted(maps.Keys(ct.NetworkSettings.Networks)), ",")
	}
	for _, p := range ct.Ports {
		url := ""
		if p.IP.IsValid() {
			url = p.IP.String()
		}
		r.Publishers = append(r.Publishers, publisher{URL: url, TargetPort: p.PrivatePort, PublishedPort: p.PublicPort, Protocol: p.Type})
	}
	sort.Slice(r.Publishers, func(i, j int) bool {
		a, b := r.Publishers[i], r.Publishers[j]
		if a.TargetPort != b.TargetPort {
			return a.TargetPort < b.TargetPort
		}
		return a.URL < b.URL
	})
	r.Ports = portList(r.Publishers)
	return r
}

func host(addr string) string {
	if ip, err := netip.ParseAddr(addr); err == nil && ip.Is6() {
		return "[" + addr + "]"
	}
	return addr
}

// shows reports whether a task without a listed container gets a row: it
// waits for something, or its node did not answer.
func shows(st api.StackStatus, t stack.Task) bool {
	if st.Nodes[t.Node].Down {
		return t.Desired != stack.DesiredRemove && t.Status.State <= stack.TaskRunning
	}
	return t.Status.State < stack.TaskRunning || neverMade(t)
}

// neverMade reports whether a task failed before it had a container, for example
// with a dependency. It may still start, and no other row represents it.
func neverMade(t stack.Task) bool {
	return t.Status.State == stack.TaskFailed && t.Status.ContainerID == "" && t.Desired == stack.DesiredRun
}

// taskRow is a task that has no container yet, or one that is out of reach.
func taskRow(st api.StackStatus, t stack.Task) psRow {
	name := st.Stack.Services[t.Service].ContainerName
	if name == "" {
		name = fmt.Sprintf("%s-%s-%d", t.Stack, t.Service, t.Slot)
	}
	message := t.Status.Message
	if st.Nodes[t.Node].Down {
		message = "its node does not answer"
	}
	return psRow{
		Name: name, Names: name, Project: t.Stack, Service: t.Service, Image: st.Stack.Services[t.Service].Container.Image,
		State: taskWord(st, t), Status: taskWord(st, t), Message: message, Publishers: []publisher{},
		CreatedAt: time.Unix(0, t.Created).Format("2006-01-02 15:04:05 -0700 MST"), Node: st.Nodes[t.Node].Hostname,
	}
}

// taskWord is a task's state in a word.
func taskWord(st api.StackStatus, t stack.Task) string {
	switch s := t.Status.State; {
	case st.Nodes[t.Node].Down:
		return "unknown"
	case t.Status.Paused:
		return "paused"
	case s < stack.TaskAssigned, neverMade(t):
		return "pending"
	case s < stack.TaskReady:
		return "preparing"
	case s == stack.TaskReady && t.Desired != stack.DesiredStop && t.Status.Message != stack.StoppedByHand:
		return "created"
	case s == stack.TaskRunning:
		return "running"
	case s == stack.TaskRemoved:
		return "removed"
	}
	return "exited"
}
