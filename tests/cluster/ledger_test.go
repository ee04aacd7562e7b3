package cluster

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/dhow-project/dhow/tests/netlab"
)

// ledger is a client that appends numbered entries to a Redis list, through the
// published port of each machine in turn. Redis answers with the entry's position.
type ledger struct {
	c    *C
	from Asker
	stop func()

	mu        sync.Mutex
	addrs     []string       // guarded by mu
	confirmed map[int]string // guarded by mu: entries by position
	through   map[string]int // guarded by mu: confirmations by address since the last aim
}

func newLedger(c *C) *ledger {
	l := &ledger{c: c, from: Asker{Namespace: "/run/netns/" + c.Lab.Client().NetNS}, confirmed: map[int]string{}}
	l.aim(c.Hosts)
	ctx, cancel := context.WithCancel(context.Background())
	var writer sync.WaitGroup
	writer.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			l.append(ctx, n)
			time.Sleep(20 * time.Millisecond)
		}
	})
	l.stop = func() { cancel(); writer.Wait() }
	c.Cleanup(l.stop)
	return l
}

// aim makes the client use the current addresses of these machines.
func (l *ledger) aim(hosts []*netlab.Host) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.addrs, l.through = nil, map[string]int{}
	for _, h := range hosts {
		l.addrs = append(l.addrs, h.Addr)
	}
}

// append sends entry n once. Without an answer, the entry may or may not be stored.
func (l *ledger) append(ctx context.Context, n int) {
	l.mu.Lock()
	addr := l.addrs[n%len(l.addrs)]
	l.mu.Unlock()
	entry := fmt.Sprint("entry", n)
	position, err := l.push(ctx, addr, entry)
	if err != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if other, taken := l.confirmed[position]; taken {
		l.c.Errorf("position %d was confirmed for %s, and again for %s through %s", position, other, entry, addr)
	}
	l.confirmed[position] = entry
	l.through[addr]++
}

func (l *ledger) push(ctx context.Context, addr, entry string) (position int, err error) {
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	conn, err := l.from.dial(ctx, "tcp", net.JoinHostPort(addr, "6379"))
	if err != nil {
		return 0, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	if _, err := fmt.Fprintf(conn, "RPUSH ledger %s\r\n", entry); err != nil {
		return 0, err
	}
	_, err = fmt.Fscanf(bufio.NewReader(conn), ":%d\r\n", &position)
	return position, err
}

// reaches returns an error until an entry was confirmed through each of the machines.
func (l *ledger) reaches(hosts []*netlab.Host) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, h := range hosts {
		if l.through[h.Addr] == 0 {
			return fmt.Errorf("no entry was confirmed through %s (%s): %v", h.Name, h.Addr, l.through)
		}
	}
	return nil
}

// audit compares the database's list with what was confirmed. The client must be stopped.
func (l *ledger) audit(list string) {
	l.c.Helper()
	positions := map[string]int{}
	for i, entry := range strings.Fields(list) {
		if positions[entry] != 0 {
			l.c.Fatalf("%s is stored twice, at %d and %d", entry, positions[entry], i+1)
		}
		positions[entry] = i + 1
	}
	for position, entry := range l.confirmed {
		if positions[entry] != position {
			l.c.Fatalf("%s was confirmed at position %d and is at %d (0: lost)", entry, position, positions[entry])
		}
	}
	l.c.Logf("  %d entries were confirmed, %d are stored", len(l.confirmed), len(positions))
}
