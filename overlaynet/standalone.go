package overlaynet

import (
	"context"
	"sync"
	"time"

	"github.com/dhow-project/dhow/stack"
)

const (
	announceTimeout = 5 * time.Second // for one request; changes to the container wait meanwhile
	announceRetry   = time.Second
)

// announcer keeps the managers informed about standalone containers in networks
// that span nodes. Such containers have no task, so the managers know only what
// their node reports.
type announcer struct {
	source   Source
	reg      *registry
	locks    *keyedMutex // of sandboxes
	failures *failures
	wake     trigger

	mu    sync.Mutex
	queue map[endpointKey]bool // guarded by mu
}

type endpointKey struct {
	sandbox string // ID
	network string // name
}

// enter asks the managers for the addresses that a sandbox needs and did not
// have before. It passes them to use, and gives them back if that fails.
func (a *announcer) enter(ctx context.Context, want Restored, use func(assigned) error) (err error) {
	given := assigned{}
	defer func() {
		if err != nil {
			for network := range given { // including a failed request, of which only the reply may be lost
				a.enqueue(endpointKey{want.ID, network})
				a.wake.fire()
			}
		}
	}()
	for _, at := range want.Attachments {
		def, ok := a.source.Network(at.Network)
		if !ok || !standalone(def, at) || want.endpointIn(def) != nil {
			continue
		}
		if given[def.Name], err = a.source.Enter(ctx, a.record(want.Sandbox, at, def.Name)); err != nil {
			return err // it names the network
		}
	}
	return use(given)
}

// changed has the state of the standalone endpoints reported in the background.
func (a *announcer) changed(s *sandbox, endpoints ...*endpoint) {
	for _, e := range endpoints {
		if e.standalone() {
			a.enqueue(endpointKey{s.ID, e.net.Def.Name})
			a.wake.fire()
		}
	}
}

func (a *announcer) enqueue(k endpointKey) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.queue[k] = true
}

func (a *announcer) run(ctx context.Context) error {
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-a.wake:
		case <-retry:
		}
		a.mu.Lock()
		queue := a.queue
		a.queue = map[endpointKey]bool{}
		a.mu.Unlock()
		for k := range queue {
			err := a.announce(ctx, k)
			a.failures.record("tell the managers of "+k.sandbox+" in network "+k.network, err)
			if err != nil {
				a.enqueue(k)
				retry = time.After(announceRetry)
			}
		}
	}
}

// announce reports one endpoint, or its absence. It holds the sandbox's lock, so
// that the container cannot enter the network again while it is taken out.
func (a *announcer) announce(ctx context.Context, k endpointKey) error {
	defer a.locks.lock(k.sandbox)()
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	s := a.reg.sandbox(k.sandbox)
	e := s.endpoint(k.network)
	if e == nil || s.phase == leaving {
		return a.source.Leave(ctx, k.sandbox, k.network) // even if this node does not know the network
	}
	if _, ok := a.source.Network(k.network); !ok || !e.standalone() {
		return nil
	}
	record := a.record(s.Sandbox, e.at, k.network)
	record.IPv4, record.IPv6 = e.addr(false), e.addr(true)
	_, err := a.source.Enter(ctx, record)
	return err
}

// record returns a container's entry in the directory of a network.
func (a *announcer) record(sb Sandbox, at stack.Attachment, network string) stack.Endpoint {
	e := stack.Endpoint{
		ID: sb.ID, Network: network, Node: a.reg.fabric().Node, Container: sb.ID, Name: sb.name(), Stack: sb.Stack, Service: sb.PortGroup,
		IPv4: at.IPv4, IPv6: at.IPv6, MAC: at.MacAddress, Aliases: at.Aliases, Up: true, Ready: true,
	}
	for _, name := range sb.DNSNames {
		if name != e.Name {
			e.Names = append(e.Names, name)
		}
	}
	return e
}
