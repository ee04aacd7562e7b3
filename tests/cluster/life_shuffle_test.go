package cluster

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dhow-project/dhow/tests/netlab"
)

const countingStack = `
name: count
services:
  db:
    image: redis:7
    command: [redis-server, --appendonly, "yes", --appendfsync, always, --protected-mode, "no"]
    restart: always
    ports: ["6379:6379"]
    volumes: ["data:/data"]
    x-dhow: {exclusive: true}
volumes: {data: {}}
`

// shuffle is a cluster that suffers random events while a client counts in its database.
type shuffle struct {
	*C
	rnd    *rand.Rand
	ledger *ledger
	db     *netlab.Host   // has the volume
	twins  []*netlab.Host // clones that are switched on
	labels int            // confirmed changes of the cluster state
	frees  map[*netlab.Host]func()

	reverted *netlab.Host // the manager of which oldDisk is a copy
	oldDisk  netlab.DiskImage
}

// lifeEvent does something to the machines. It returns how a person would repair the
// cause, or nil. No repair is a dhow command.
type lifeEvent struct {
	name string
	do   func(*shuffle) (repair func())
}

// Two events overlap, in the order of this list. Those that last come first.
var lifeEvents = []lifeEvent{
	{"clone", (*shuffle).clone},
	{"firewall", (*shuffle).firewall},
	{"full disk", (*shuffle).fullDisk},
	{"clock", (*shuffle).clock},
	{"old copy", (*shuffle).oldCopy},
	{"address", (*shuffle).address},
	{"power", (*shuffle).power},
	{"power of all", (*shuffle).blackout},
}

// DHOW_SEED chooses other sequences; it may be a list, such as 7,8,9.
func TestNoEntryIsLostOrDoubledInAClustersLife(t *testing.T) {
	t.Parallel()
	for text := range strings.SplitSeq(cmp.Or(os.Getenv("DHOW_SEED"), "1,2"), ",") {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("DHOW_SEED: %v", err)
		}
		t.Run(text, func(t *testing.T) { shuffleEvents(t, seed) })
	}
}

func shuffleEvents(t *testing.T, seed uint64) {
	t.Parallel()
	c := NewOn(netlab.New(t).SmallDisks(), t, fmt.Sprint("a database counts on, whatever happens to the machines; DHOW_SEED=", seed), 3, 1, "redis:7")
	s := &shuffle{C: c, rnd: rand.New(rand.NewPCG(seed, 0)), frees: map[*netlab.Host]func(){}}
	c.Step("the database counts", s.begin)
	for pair := range slices.Chunk(s.rnd.Perm(len(lifeEvents)), 2) {
		a, b := lifeEvents[slices.Min(pair)], lifeEvents[slices.Max(pair)]
		c.Step(a.name+" and "+b.name, func() {
			repairs := []func(){a.do(s), b.do(s)}
			s.ledger.aim(s.machines())
			time.Sleep(s.pause()) // nobody notices at once
			for _, repair := range repairs {
				if repair != nil {
					repair()
				}
			}
			s.recovers()
		})
	}
	c.Step("every confirmed entry is stored once", func() {
		s.ledger.stop()
		var list netlab.Result
		netlab.Eventually(c, 10*time.Second, "the list is read", func() error {
			list = c.Try(s.db, "exec", "-T", "db", "redis-cli", "-e", "lrange", "ledger", "0", "-1")
			return list.Err()
		})
		s.ledger.audit(list.Stdout)
		c.SameState()
	})
}

func (s *shuffle) begin() {
	s.db = pickOne(s.rnd, s.Hosts)
	s.db.Dhow("volume", "create", "count_data")
	s.Compose(countingStack)
	s.Run(s.Hosts[0], "up", "--wait")
	s.ledger = newLedger(s.C)
	// Not the database's machine: an old copy of that disk has the old volume too.
	s.reverted = pickOne(s.rnd, s.Others(s.db, s.Hosts[3]))
	s.oldDisk = s.reverted.CopyDisk()
	s.Logf("  the volume is on %s", s.db.Name)
	s.recovers()
}

// recovers waits until all is well, and checks that the managers have lost no change.
func (s *shuffle) recovers() {
	s.Helper()
	via := pickOne(s.rnd, s.Hosts)
	netlab.Eventually(s, 30*time.Second, "all nodes are ready", func() error {
		r := via.Try("node", "ls", "--format", "{{.Hostname}} {{.Status}} {{.ManagerStatus}}")
		if strings.Count(r.Stdout, " Ready") != len(s.Hosts) || strings.Count(r.Stdout, " Reachable") != s.Managers-1 {
			return fmt.Errorf("%s%s", r.Stdout, r.Stderr)
		}
		return nil
	})
	s.ledger.aim(s.Hosts)
	netlab.Eventually(s, 30*time.Second, "the database counts through every node", func() error {
		if err := s.ledger.reaches(s.Hosts); err != nil {
			return fmt.Errorf("%w\n%s", err, s.Try(via, "ps", "--all").Stdout)
		}
		return nil
	})
	s.Runs(10*time.Second, "count", "db", 1, s.db)
	s.labels++
	var node netlab.Result
	netlab.Eventually(s, 10*time.Second, "a change is stored", func() error {
		if err := via.Try("node", "update", "--label-add", fmt.Sprintf("change%d=stored", s.labels), s.db.Name).Err(); err != nil {
			return err
		}
		node = via.Try("node", "inspect", "--format", "{{.Spec.Labels}}", s.db.Name)
		return node.Err()
	})
	if strings.Count(node.Stdout, "stored") != s.labels {
		s.Errorf("%d labels were confirmed: %s", s.labels, node.Stdout)
	}
}

func (s *shuffle) clone() func() {
	h := pickOne(s.rnd, append(s.Others(), s.db, s.db, s.db))
	s.Logf("  %s is cloned", h.Name)
	twin := h.Clone(h.CopyDisk())
	s.twins = append(s.twins, twin)
	s.ledger.aim(s.machines())
	twin.PowerOn()
	// Until the cluster has seen both, the clone could be a disk that was moved.
	netlab.Eventually(s, 20*time.Second, "the clone is refused", func() error {
		if r := twin.Try("node", "ls"); !strings.Contains(r.Stderr, "is a copy of node") {
			return fmt.Errorf("%s%s", r.Stdout, r.Stderr)
		}
		return nil
	})
	return nil // it stays switched on
}

func (s *shuffle) firewall() func() {
	h, port := pickOne(s.rnd, s.Hosts), pickOne(s.rnd, []int{2377, 4789, 7946})
	s.Logf("  %s blocks port %d", h.Name, port)
	tcp, udp := h.Block("tcp", port), h.Block("udp", port)
	return func() { tcp(); udp() }
}

func (s *shuffle) fullDisk() func() {
	h := pickOne(s.rnd, append(s.Others(), s.db))
	s.Logf("  the disk of %s is full", h.Name)
	s.frees[h] = h.FillDisk()
	return s.frees[h]
}

func (s *shuffle) clock() func() {
	const year = 365 * 24 * time.Hour
	hosts, jump := s.some("jumps in time"), pickOne(s.rnd, []time.Duration{time.Hour, -time.Hour, year, -year})
	s.Logf("  by %s", jump)
	set := func(offset time.Duration) {
		for _, h := range hosts {
			h.SetClock(offset)
		}
	}
	set(jump)
	return func() { set(0) }
}

func (s *shuffle) oldCopy() func() {
	s.Logf("  %s is set back", s.reverted.Name)
	s.reverted.PowerOff()
	if free := s.frees[s.reverted]; free != nil {
		free() // the old disk was not full
	}
	s.reverted.RestoreDisk(s.oldDisk)
	s.reverted.PowerOn()
	return nil
}

func (s *shuffle) address() func() {
	hosts := s.some("moves")
	s.Lab.PowerOff(hosts...)
	s.Lab.RotateAddresses(hosts...)
	hosts[0].Readdress()
	s.Lab.PowerOn(hosts...)
	return nil
}

func (s *shuffle) power() func() {
	hosts := s.some("loses power")
	s.Lab.PowerOff(hosts...)
	time.Sleep(s.pause())
	s.Lab.PowerOn(hosts...)
	return nil
}

// blackout boots all machines with new addresses, one after the other in random order.
func (s *shuffle) blackout() func() {
	all := s.machines()
	s.Lab.PowerOff(all...)
	for _, i := range s.rnd.Perm(len(all)) {
		all[i].Readdress()
		s.ledger.aim(all)
		all[i].PowerOn()
	}
	return nil
}

func (s *shuffle) machines() []*netlab.Host { return slices.Concat(s.Hosts, s.twins) }

// pause is sometimes shorter and sometimes longer than the detection of a failure.
func (s *shuffle) pause() time.Duration { return time.Duration(s.rnd.Int64N(int64(5 * time.Second))) }

// some chooses at least one of the nodes, and logs what happens to them.
func (s *shuffle) some(what string) (hosts []*netlab.Host) {
	for _, i := range s.rnd.Perm(len(s.Hosts))[s.rnd.IntN(len(s.Hosts)):] {
		s.Logf("  %s %s", s.Hosts[i].Name, what)
		hosts = append(hosts, s.Hosts[i])
	}
	return hosts
}

func pickOne[T any](rnd *rand.Rand, list []T) T { return list[rnd.IntN(len(list))] }
