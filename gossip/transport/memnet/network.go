package memnet

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// ErrNameTaken is returned by [Network.Join] if an open endpoint already has the name.
var ErrNameTaken = errors.New("memnet: name is taken")

// Network is an in-memory network whose endpoints address each other by name. Create one with
// [New]. All methods are safe for concurrent use.
type Network struct {
	cfg   Config
	paths *paths

	mu         sync.Mutex
	idle       *sync.Cond                 // signaled when firing decreases
	nodes      map[string]*Endpoint       // the open endpoints
	joins      uint64                     // the number of endpoints ever created
	group      map[string]int             // each node's side of the partition; the default is 0
	rngs       map[lane]*rand.Rand        // created on first use, and kept across restarts
	linkIDs    map[pair]uint64            // the ID of each open link
	lastLinkID uint64                     // the latest link ID
	inFlight   map[lane][]linkMessage     // messages in flight on links, oldest first
	timers     map[*pendingTimer]struct{} // pending timers
	firing     int                        // timers that could not be stopped and have not returned yet
	tap        func(from, to string, ch transport.Channel, msg []byte)
	count      Counters
}

// Counters holds a network's message totals since it was created.
type Counters struct {
	// Sent counts the messages that [Endpoint.Send] accepted.
	Sent uint64
	// SentBytes is the total size of those messages.
	SentBytes uint64
	// Delivered counts the messages put in a receive queue, including duplicates.
	Delivered uint64
	// Lost counts the messages dropped by Faults.Loss.
	Lost uint64
	// Duplicated counts the messages duplicated by Faults.Duplicate.
	Duplicated uint64
	// Cut counts the messages dropped because of a partition or a broken link, or because no
	// endpoint had the destination name when they arrived.
	Cut uint64
	// Dropped counts the messages dropped because a receive queue was full.
	Dropped uint64
}

// New returns a network with no endpoints. It is meant for tests, and panics if cfg is invalid.
func New(cfg Config) *Network {
	if err := cfg.Validate(); err != nil {
		panic(err)
	}
	n := &Network{
		cfg:      cfg.withDefaults(),
		nodes:    map[string]*Endpoint{},
		group:    map[string]int{},
		paths:    newPaths(cfg.Faults),
		rngs:     map[lane]*rand.Rand{},
		linkIDs:  map[pair]uint64{},
		inFlight: map[lane][]linkMessage{},
		timers:   map[*pendingTimer]struct{}{},
	}
	n.idle = sync.NewCond(&n.mu)
	return n
}

// Join adds an endpoint with the given name, which must not be empty. It returns [ErrNameTaken] if
// the name is in use. Joining with the name of a closed endpoint simulates a restart.
func (n *Network) Join(name string) (*Endpoint, error) {
	if name == "" {
		return nil, errors.New("memnet: join: name is empty")
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.nodes[name] != nil {
		return nil, fmt.Errorf("memnet: join %q: %w", name, ErrNameTaken)
	}
	e := newEndpoint(n, name)
	n.nodes[name] = e
	now := time.Now()
	for other := range n.nodes {
		e.refresh(other, now)
	}
	n.refreshAll([]string{name})
	n.updateLinks(name)
	return e, nil
}

// Partition splits the network into groups of named nodes that cannot reach each other. Nodes that
// are not listed form one additional group. The partition replaces any earlier one. It also applies
// to messages in flight, to open calls, and to nodes that join later.
func (n *Network) Partition(groups ...[]string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.group)
	for i, names := range groups {
		for _, name := range names {
			n.group[name] = i + 1
		}
	}
	n.scheduleRefresh(nil)
	for name, e := range n.nodes {
		n.updateLinks(name)
		e.cutCalls()
	}
}

// Heal removes the partition. It does not change the faults.
func (n *Network) Heal() { n.Partition() }

// Crash closes the named endpoint without announcing that it is leaving, so the other nodes
// eventually mark it Failed. It ignores unknown names.
func (n *Network) Crash(name string) {
	n.mu.Lock()
	e := n.nodes[name]
	n.mu.Unlock()
	if e != nil {
		e.stop(false)
	}
}

// Tap sets a function that observes every message that [Endpoint.Send] accepts, in send order and
// before faults are applied. A nil f removes the tap. The function runs under the network's lock.
// It must not call the network or its endpoints, and must not modify or retain msg.
func (n *Network) Tap(f func(from, to string, ch transport.Channel, msg []byte)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tap = f
}

// Inject immediately delivers a copy of msg to the named endpoint, as if a non-member had sent it.
// Faults and partitions do not apply.
func (n *Network) Inject(to string, ch transport.Channel, msg []byte) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.deliver(lane{to, to, ch}, transport.Packet{Channel: ch, Bytes: append([]byte(nil), msg...)})
}

// Counters returns a snapshot of the network's message totals.
func (n *Network) Counters() Counters {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.count
}

// connected reports whether two nodes are on the same side of the partition. The caller holds n.mu.
func (n *Network) connected(a, b string) bool { return n.group[a] == n.group[b] }

// send applies the faults to a message, and delivers or schedules it. The caller holds n.mu.
func (n *Network) send(from, to string, ch transport.Channel, msg []byte) {
	n.count.Sent++
	n.count.SentBytes += uint64(len(msg))
	if n.tap != nil {
		n.tap(from, to, ch, msg)
	}
	f := n.paths.faultsOf(from, to)
	l := lane{from, to, ch}
	r := n.rngs[l]
	if r == nil {
		r = l.rng(n.cfg.Seed)
		n.rngs[l] = r
	}
	d := f.draw(r, ch)
	if !n.connected(from, to) {
		n.count.Cut++
		return
	}
	if d.lost {
		n.count.Lost++
		if ch == transport.Stream {
			n.breakLink(from, to)
		}
		return
	}
	wait := n.paths.transmit(from, to, ch, len(msg))
	if ch == transport.Stream && n.linkIDs[pairOf(from, to)] > 0 {
		n.sendOnLink(wait+d.delay, l, msg)
		return
	}
	n.deliverAfter(wait+d.delay, l, msg)
	if d.duplicated {
		n.count.Duplicated++
		n.deliverAfter(wait+d.delayCopy, l, msg)
	}
}

// deliverAfter delivers a copy of msg after d. The caller holds n.mu.
func (n *Network) deliverAfter(d time.Duration, l lane, msg []byte) {
	p := transport.Packet{Channel: l.ch, Bytes: append([]byte(nil), msg...)}
	if d == 0 {
		n.deliver(l, p)
		return
	}
	n.after(d, func() { n.deliver(l, p) })
}

// deliver queues p at the endpoint that currently has the destination name. The caller holds n.mu.
func (n *Network) deliver(l lane, p transport.Packet) {
	e := n.nodes[l.to]
	if e == nil || !n.connected(l.from, l.to) {
		n.count.Cut++
		return
	}
	select {
	case e.queue <- p:
		n.count.Delivered++
	default:
		n.count.Dropped++
		e.dropped++
	}
}

// pendingTimer is an entry in Network.timers, which stays there until it fires or is stopped.
type pendingTimer struct{ timer *time.Timer }

// after runs f under n.mu after d, unless the last endpoint closes first. The caller holds n.mu.
func (n *Network) after(d time.Duration, f func()) {
	a := &pendingTimer{}
	n.timers[a] = struct{}{}
	a.timer = time.AfterFunc(d, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		if _, ok := n.timers[a]; !ok { // stopped while waiting for the lock
			n.firing--
			n.idle.Broadcast()
			return
		}
		delete(n.timers, a)
		f()
	})
}

// stopTimers stops all timers, and waits for those that have already fired. The caller holds n.mu,
// which is released while waiting.
func (n *Network) stopTimers() {
	for a := range n.timers {
		if !a.timer.Stop() {
			n.firing++
		}
		delete(n.timers, a)
	}
	for n.firing > 0 {
		n.idle.Wait()
	}
}
