package upgrade

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dhow-project/dhow/tests/netlab"
	"github.com/dhow-project/dhow/tests/scenario"
)

// shop has of everything that is stored one.
const shop = `
name: shop
x-sleeper: &sleeper {image: busybox, command: [sleep, "100000"], stop_signal: SIGKILL}
services:
  db:
    image: busybox
    command: [sh, -c, "touch /data/ready; i=0; while :; do i=$$((i+1)); echo line $$i; sleep 0.1; done"]
    stop_signal: SIGKILL
    init: true
    volumes: ["data:/data", /anonymous]
    healthcheck: {test: [CMD, test, -e, /data/ready], interval: 1s, start_interval: 100ms, start_period: 30s}
    logging: {options: {max-size: 1m}}
  web:
    <<: *sleeper
    depends_on: {db: {condition: service_healthy}, migrate: {condition: service_completed_successfully}}
    environment: {EDITION: "%s"}
    networks: {front: {aliases: [www]}, default: {}}
    ports: ["8090:80"]
    secrets: [key]
    configs: [{source: settings, target: /etc/settings}]
    restart: always
    deploy: {replicas: 2, resources: {limits: {memory: 64M}}}
  beside: {<<: *sleeper, network_mode: "service:db", pid: "service:db"}
  migrate: {image: busybox, command: [sh, -c, "echo migrated"]}
  idle: {<<: *sleeper}
  ends:
    image: busybox
    command: [sh, -c, "trap 'echo last words; exit 7' TERM; echo first words; while :; do sleep 0.05; done"]
    init: true
networks: {front: {}}
volumes: {data: {labels: {keep: "yes"}}}
secrets: {key: {file: ./key}}
configs: {settings: {content: "edition %s"}}
`

// machine is a host whose programs are replaced.
type machine struct {
	*scenario.S
	programs string
}

// install puts programs in the place of those before, as `make install` does.
func (m machine) install(from string) {
	m.Helper()
	if out, err := exec.Command("install", "-D", "-t", m.programs, filepath.Join(from, "dhow"), filepath.Join(from, "dhow-shim")).CombinedOutput(); err != nil {
		m.Fatalf("install the programs of %s: %v: %s", from, err, out)
	}
}

// life is what a restart of a container would change.
type life struct {
	ID    string
	Name  string
	Image string
	State struct {
		Status, StartedAt, FinishedAt string
		Pid, ExitCode                 int
		Health                        *struct{ Status string }
	}
	RestartCount int
	Mounts       []struct{ Type, Name, Source, Destination string }
}

// lives are those of all containers by name.
func (m machine) lives() map[string]life {
	m.Helper()
	var list []struct{ ID string }
	m.API("GET", "/containers/json?all=1", &list)
	out := map[string]life{}
	for _, c := range list {
		var l life
		m.API("GET", "/containers/"+c.ID+"/json", &l)
		out[strings.TrimPrefix(l.Name, "/")] = l
	}
	return out
}

// same reports what of containers is not as it was.
func (m machine) same(before, after map[string]life) {
	m.Helper()
	for name, b := range before {
		if got, want := text(after[name]), text(b); got != want {
			m.Errorf("container %s was\n%s\nand is\n%s", name, want, got)
		}
	}
	for name := range after {
		if _, ok := before[name]; !ok {
			m.Errorf("container %s is new", name)
		}
	}
}

func text(v any) string {
	data, err := json.Marshal(v)
	if err != nil {
		return err.Error()
	}
	return string(data)
}

// unchanged checks that an `up` of the same file leaves alone what runs; what
// was stopped starts again.
func (m machine) unchanged(when string) {
	m.Helper()
	before := m.lives()
	m.Run("up", "-d")
	after := m.lives()
	for name, b := range before {
		if b.State.Status != "running" {
			b.State = after[name].State
			before[name] = b
		}
	}
	m.same(before, after)
	if plan := m.Run("plan"); !strings.Contains(plan, "no changes") {
		m.Errorf("%s the plan is: %s", when, plan)
	}
	if m.Failed() {
		m.Fatalf("%s an `up` of the same file has changed something", when)
	}
}

// idleIsStopped waits until the agent has followed a state that fill has saved.
func (m machine) idleIsStopped() {
	m.Helper()
	m.Until("the service that was stopped then is stopped again", func() error {
		if s := m.lives()["shop-idle-1"].State; s.Status == "running" {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
}

func (m machine) edition(n string) {
	m.Helper()
	m.Compose(fmt.Sprintf(shop, n, n))
}

func TestTodaysProgramsGoOnWithWhatReleasedOnesHaveStored(t *testing.T) {
	if testing.Short() {
		t.Skip("NOT RUN: upgrades are not short")
	}
	for _, r := range Released(t) {
		t.Run(r.Commit, func(t *testing.T) { upgradeMachine(t, r) })
	}
}

func upgradeMachine(t *testing.T, r Release) {
	m := machine{S: &scenario.S{T: t, Dir: t.TempDir()}, programs: filepath.Join(t.TempDir(), "bin")}
	m.install(r.Programs())
	lab := netlab.New(t)
	lab.With(m.programs)
	m.Host = lab.Host()
	m.Load("busybox:latest")
	repo, snap := filepath.Join(m.Dir, "repo"), filepath.Join(m.Dir, "state.snap")

	m.Step("the released programs store something of everything", func() { m.fill(repo, snap) })
	m.Step("today's command line works with a daemon of then", func() {
		m.Dhow("volume", "backup", "apart", "--to", filepath.Join(m.Dir, "then"))
		m.typed(lab.Programs(), reads)
	})
	before := m.lives()
	m.Step("the programs are replaced; one container ends while no daemon runs", func() {
		m.Kill()
		m.shell("cp -a cluster node " + m.Dir)
		m.install(lab.Programs())
		m.Exec("kill", "-TERM", fmt.Sprint(before["shop-ends-1"].State.Pid))
		m.Start()
	})
	m.Step("all is there, nothing was restarted", func() { m.found(before) })
	m.Step("what runs obeys", func() { m.obeys() })
	m.Step("programs of then work with today's daemon", func() {
		m.typed(r.Programs(), reads+writes)
		if r := m.Exec(m.program(r), m.Socket(), "shop", "shop_data", "shop_front", filepath.Join(m.Dir, "by-program")); r.Code != 0 {
			t.Error(r.Err())
		}
		m.unchanged("after what programs of then did")
	})
	m.Step("old revisions, backups and snapshots come back", func() { m.comesBack(repo, snap) })
	m.Step("back to the released programs with what managers stored then, and forth again", func() {
		m.Stop()
		m.shell("rm -r cluster node && cp -a " + m.Dir + "/cluster " + m.Dir + "/node .")
		m.install(r.Programs())
		m.Start()
		m.idleIsStopped()
		m.unchanged("after the way back")
		m.data("first")
		before := m.lives()
		m.Stop()
		m.install(lab.Programs())
		m.Start()
		m.same(before, m.lives())
	})
	m.Step("all of it can go", func() {
		m.API("DELETE", "/containers/plain?force=1", nil)
		m.API("DELETE", "/containers/made?force=1", nil)
		m.Run("down", "-v")
		m.Dhow("volume", "rm", "apart")
		m.Dhow("network", "rm", "wide")
		if out := m.Dhow("volume", "ls", "-q"); strings.TrimSpace(out) != "" {
			t.Errorf("volumes that are left: %s", out)
		}
	}) // the lab looks for what is left on the machine
}

// shell works in the directory of the daemon's data.
func (m machine) shell(script string) {
	m.Helper()
	if r := m.ExecWith(netlab.Input{Dir: m.DataDir}, "sh", "-c", script); r.Code != 0 {
		m.Fatal(r.Err())
	}
}

// fill stores what an upgrade has to keep.
func (m machine) fill(repo, snap string) {
	m.Write("key", "sesame")
	m.Write("docker/config.json", `{"auths":{"https://index.docker.io/v1/":{"auth":"dTpw"}}}`)
	m.Dhow("swarm", "init", "--advertise-addr", m.Addr)
	m.Dhow("volume", "create", "apart", "--label", "of=nobody")
	m.Dhow("network", "create", "wide")
	for _, n := range []string{"1", "2"} {
		m.edition(n)
		if r := m.TryWith(netlab.Input{Dir: m.Dir, Env: []string{"DOCKER_CONFIG=" + filepath.Join(m.Dir, "docker")}}, "up", "-d", "--wait"); r.Code != 0 {
			m.Fatal(r.Err())
		}
	}
	m.Run("exec", "-T", "db", "sh", "-c", "echo first > /data/f; echo hidden > /anonymous/f")
	m.Run("stop", "idle")
	m.Run("run", "-d", "--name", "plain", "-T", "idle", "sleep", "100000")
	m.create("made", `{"Image": "busybox", "Cmd": ["sh", "-c", "exit 3"], "HostConfig": {"NetworkMode": "wide", "Binds": ["apart:/apart"]}}`)
	m.API("POST", "/containers/made/start", nil)
	m.API("POST", "/containers/made/wait", nil)
	m.Dhow("volume", "backup", "shop_data", "--to", repo)
	m.Dhow("swarm", "snapshot", "save", snap)
	m.Run("exec", "-T", "db", "sh", "-c", "echo second > /data/f")
}

// create makes a container as programs do that speak Docker's API.
func (m machine) create(name, body string) {
	m.Helper()
	r := m.Exec("curl", "-sS", "--fail-with-body", "--unix-socket", filepath.Join(m.RunDir, "dhow.sock"), "-H", "Content-Type: application/json",
		"-d", body, "http://dhow/containers/create?name="+name)
	if r.Code != 0 {
		m.Fatal(r.Err())
	}
}

// found compares with what was there before.
func (m machine) found(before map[string]life) {
	m.Until("the end of the container is known", func() error {
		if s := m.lives()["shop-ends-1"].State; s.Status != "exited" || s.ExitCode != 7 {
			return fmt.Errorf("%+v", s)
		}
		return nil
	})
	after := m.lives()
	before["shop-ends-1"] = after["shop-ends-1"]
	m.same(before, after)
	if logs := m.Run("logs", "--no-log-prefix", "ends"); logs != "first words\nlast words\n" {
		m.Errorf("logs of the one that ended: %q", logs)
	}
	for i, line := range strings.Fields(strings.ReplaceAll(m.Run("logs", "--no-log-prefix", "db"), "line ", "")) {
		if line != fmt.Sprint(i+1) {
			m.Errorf("line %d of the logs is %s", i+1, line)
			break
		}
	}
	for what, want := range map[string]string{
		"cat /run/secrets/key /etc/settings": "sesameedition 2",
		"echo $EDITION":                      "2",
		"nslookup db | grep -c Address":      "2",
	} {
		if got := strings.TrimSpace(m.Run("exec", "-T", "web", "sh", "-c", what)); got != want {
			m.Errorf("%s in the container: %q, want %q", what, got, want)
		}
	}
	m.data("second")
	m.unchanged("after the upgrade")
}

func (m machine) data(want string) {
	m.Helper()
	if got := strings.TrimSpace(m.Run("exec", "-T", "db", "cat", "/data/f")); got != want {
		m.Errorf("the volume has %q, want %q", got, want)
	}
}

// obeys uses containers and shims of the released programs.
func (m machine) obeys() {
	one := m.lives()["shop-web-1"]
	if one.State.Pid == 0 {
		m.Fatalf("%+v", one)
	}
	m.Exec("kill", "-KILL", fmt.Sprint(one.State.Pid))
	m.Until("its restart policy holds", func() error {
		if l := m.lives()["shop-web-1"]; l.State.Status != "running" || l.State.Pid == one.State.Pid {
			return fmt.Errorf("%+v", l.State)
		}
		return nil
	})
	m.Run("pause", "db")
	m.Run("unpause", "db")
	m.Run("stop", "web")
	m.Run("start", "web", "idle")
	for name, l := range m.lives() {
		if strings.HasPrefix(name, "shop-web-") && (l.ID == "" || l.State.Status != "running") {
			m.Errorf("%s after stop and start: %+v", name, l.State)
		}
	}
	if r := m.Exec("curl", "-sS", "--unix-socket", filepath.Join(m.RunDir, "dhow.sock"), "-X", "POST", "http://dhow/containers/made/wait"); !strings.Contains(r.Stdout, `"StatusCode":3`) {
		m.Errorf("exit code of a plain container: %s%s", r.Stdout, r.Stderr)
	}
}

// comesBack restores what the released programs have saved.
func (m machine) comesBack(repo, snap string) {
	m.Dhow("volume", "restore", "--from", repo, "shop_data")
	m.data("first")
	m.Dhow("volume", "verify", "--from", repo, "shop_data")
	m.Run("rollback", "--to", "1", "--wait")
	if got := strings.TrimSpace(m.Run("exec", "-T", "web", "sh", "-c", "cat /etc/settings; echo $EDITION")); got != "edition 11" {
		m.Errorf("after a rollback to the first revision: %q", got)
	}
	m.Dhow("swarm", "snapshot", "restore", "--force", snap)
	m.Until("the second revision is back", func() error {
		r := m.TryIn("exec", "-T", "web", "sh", "-c", "echo $EDITION")
		if strings.TrimSpace(r.Stdout) != "2" {
			return fmt.Errorf("%s%s", r.Stdout, r.Stderr)
		}
		return nil
	})
	m.idleIsStopped()
	m.unchanged("after the restore of a snapshot")
	m.data("first")
}
