//go:build long || race

package virtual

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// In a cluster that is too large for a full mesh, a write still reaches all nodes within a few
// hops, without a round.
func TestLiveInALargeCluster(t *testing.T) {
	testutil.SkipIfShort(t)
	bubble.Test(t, func(t *testing.T) {
		const nodes = 24
		net := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond, MaxDelay: 2 * time.Millisecond}})
		var peers []*fixture.Node
		for i := range nodes {
			peers = append(peers, fixture.Start(t, net, fmt.Sprintf("n%02d", i), func(c *gossip.Config) { c.Interval = time.Hour }))
		}
		time.Sleep(12 * time.Hour) // until rounds are rare
		ends, started := 0, uint64(0)
		for _, p := range peers {
			s := p.Status()
			ends += s.Links
			started += s.Stats.Exchanges.Started
		}
		if ends > 12*nodes {
			t.Errorf("the nodes have %d links in all, want about 8 for each of %d nodes", ends, nodes)
		}
		for i := range 5 {
			for j, p := range peers {
				p.Set(t, fmt.Sprint(i, " ", j), "v")
			}
			time.Sleep(30 * time.Millisecond)
			synctest.Wait()
			for _, p := range peers {
				if got := p.Map.Len(); got != (i+1)*nodes {
					t.Fatalf("%s has %d keys 30 ms after write %d of each, want %d", p.Name, got, i+1, (i+1)*nodes)
				}
			}
		}
		applied, twice := uint64(0), uint64(0)
		for _, p := range peers {
			s := p.Status()
			applied += s.Stats.LiveApplied
			twice += s.Stats.LiveRedundant
			started -= s.Stats.Exchanges.Started
		}
		if started != 0 || twice > 2*applied {
			t.Errorf("got %d exchanges, and %d new and %d redundant live updates; want no exchanges, and at most twice as many redundant as new", -started, applied, twice)
		}
	})
}

// A value that is too large for a live message still reaches all nodes within a few round trips,
// without waiting for a round.
func TestLargeValuesNeedNoRound(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond}})
		var peers []*fixture.Node
		for i := range 4 {
			peers = append(peers, fixture.Start(t, net, fmt.Sprint("n", i), func(c *gossip.Config) { c.Interval = time.Hour }))
		}
		time.Sleep(12 * time.Hour) // until rounds are rare
		for i, size := range []int{1, 500_000, 530_000, 1_000_000, 1, 1_000_000} {
			value := strings.Repeat("v", size)
			peers[i%2].Set(t, "before", fmt.Sprint(i)) // so that the peers rely on their links
			peers[i%2].Set(t, "large", value)
			time.Sleep(20 * time.Millisecond)
			synctest.Wait()
			for _, p := range peers {
				if got, _ := p.Map.Get("large"); got != value {
					t.Errorf("%s has a value of %d bytes 20 ms after one of %d was written", p.Name, len(got), size)
				}
			}
		}
	})
}

// Writes that follow a value larger than the budget of an exchange arrive right away, in the next
// exchange.
func TestWritesBehindLargeValues(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond}})
		var peers []*fixture.Node
		write := func(what string) {
			for _, p := range peers {
				p.Set(t, what+p.Name, "v")
			}
		}
		for i := range 3 {
			peers = append(peers, fixture.Start(t, net, fmt.Sprint("n", i), func(c *gossip.Config) { c.MaxUpdate = 4 << 20 }))
		}
		time.Sleep(10 * time.Second)
		write("before")
		time.Sleep(300 * time.Millisecond)
		peers[0].Set(t, "large", strings.Repeat("v", 3<<20))
		write("after")
		time.Sleep(100 * time.Millisecond)
		synctest.Wait()
		for _, p := range peers {
			if n := p.Map.Len(); n != 7 {
				t.Errorf("%s has %d keys after 100 ms, want 7", p.Name, n)
			}
		}
	})
}

// breakingLinks is a transport that, once armed, loses its links for good during the next Send on a
// stream.
type breakingLinks struct {
	transport.Transport
	armed, gone atomic.Bool
	changed     chan struct{}
}

func (s *breakingLinks) Send(to string, ch transport.Channel, msg []byte) error {
	if ch != transport.Stream || !s.armed.Load() {
		return s.Transport.Send(to, ch, msg)
	}
	s.gone.Store(true)
	s.notify()
	return transport.ErrQueueFull
}

func (s *breakingLinks) notify() {
	select {
	case s.changed <- struct{}{}:
	default: // a notification is already pending
	}
}

func (s *breakingLinks) Links(buf []transport.Link) []transport.Link {
	if s.gone.Load() {
		return buf
	}
	return s.Transport.Links(buf)
}

func (s *breakingLinks) Changed() <-chan struct{} { return s.changed }

// The engine learns that a link is gone, even if it broke during a Send.
func TestLinkBreaksDuringSend(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		s := &breakingLinks{changed: make(chan struct{}, 1)}
		a := fixture.Start(t, net, "a", func(cfg *gossip.Config) {
			s.Transport = cfg.Transport
			cfg.Transport = s
		})
		fixture.Start(t, net, "b")
		fixture.Eventually(t, time.Minute, "a has a link", func() bool {
			s.notify()
			return a.Status().Links == 1
		})
		s.armed.Store(true)
		fixture.Must(t, a.Map.Set(t.Context(), "k", "v"))
		fixture.Eventually(t, time.Minute, "a has no links", func() bool { return s.gone.Load() && a.Status().Links == 0 })
	})
}

// An update that exceeds the transport's limit arrives, and so do the updates after it.
func TestUpdateTooLargeForTransport(t *testing.T) {
	for name, tt := range map[string]struct {
		net        memnet.Config
		size       int
		roundsOnly bool
	}{
		"default limit": {memnet.Config{}, 5 << 20, false},
		"small limit":   {memnet.Config{MaxStream: 8 << 10}, 500 << 10, false},
		"rounds only":   {memnet.Config{MaxStream: 64 << 10}, 500 << 10, true},
		"datagram":      {memnet.Config{MaxDatagram: 300}, 500, true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net := memnet.New(tt.net)
				var log fixture.Log
				use := func(c *gossip.Config) { c.MaxUpdate, c.RoundsOnly, c.Logger = 8<<20, tt.roundsOnly, log.Logger() }
				a, b := fixture.Start(t, net, "a", use), fixture.Start(t, net, "b", use)
				a.Set(t, "large", "not yet")
				fixture.Eventually(t, time.Minute, "b has the first value", b.Has("large", "not yet"))
				value := strings.Repeat("v", tt.size)
				a.Set(t, "large", value)
				a.Set(t, "small", "v")
				late := fixture.Start(t, net, "late", use)
				for _, p := range []*fixture.Node{b, late} {
					fixture.Eventually(t, time.Minute, "both updates arrive", func() bool { return p.Has("large", value)() && p.Has("small", "v")() })
				}
				fixture.Eventually(t, time.Second, "a warning is logged", log.Has("too large for the transport"))
			})
		})
	}
}

const (
	victim        = "d"
	writeInterval = 20 * time.Millisecond // between two writes of a node
	valueBytes    = 4000
	maxDelay      = 4 * time.Millisecond // of the network
)

var survivors = []string{"a", "b", "c"}

// A faultyCluster is a cluster in which one node, the victim, has a fault.
type faultyCluster struct {
	t          *testing.T
	net        *memnet.Network
	peers      map[string]*fixture.Node
	transports map[string]*pausable
	sent       atomic.Int64 // bytes to the victim
	loops      sync.WaitGroup

	mu      sync.Mutex
	written map[string]string
	ages    map[string]time.Duration // by receiver and value: the age of a write on arrival
}

func startFaultyCluster(t *testing.T) *faultyCluster {
	f := &faultyCluster{
		t: t, peers: map[string]*fixture.Node{}, transports: map[string]*pausable{}, written: map[string]string{}, ages: map[string]time.Duration{},
		net: memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: maxDelay / 4, MaxDelay: maxDelay}}),
	}
	f.net.Tap(func(_, to string, _ transport.Channel, msg []byte) {
		if to == victim {
			f.sent.Add(int64(len(msg)))
		}
	})
	for _, name := range append(slices.Clone(survivors), victim) {
		f.join(name)
	}
	fixture.Eventually(t, 10*time.Second, "all have links to each other", func() bool {
		return !slices.ContainsFunc(slices.Collect(maps.Values(f.peers)), func(p *fixture.Node) bool { return p.Status().Links < len(survivors) })
	})
	for _, name := range survivors {
		go f.watch(f.peers[name])
	}
	synctest.Wait() // until the watches have started
	return f
}

func (f *faultyCluster) join(name string) {
	f.peers[name] = fixture.Start(f.t, f.net, name, func(c *gossip.Config) {
		f.transports[name] = newPausable(c.Transport.(*memnet.Endpoint))
		c.Transport = f.transports[name]
	})
}

// write makes the named nodes write until ctx is done.
func (f *faultyCluster) write(ctx context.Context, names ...string) {
	for _, name := range names {
		p := f.peers[name]
		f.loops.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				key, value := fmt.Sprint(name, "/", i%25), fmt.Sprint(i, " of ", name, strings.Repeat(".", valueBytes))
				if i%7 == 0 {
					key = fmt.Sprint(name, "/once/", i)
				}
				p.Set(f.t, key, value)
				f.mu.Lock()
				f.written[key] = value
				f.mu.Unlock()
				time.Sleep(writeInterval)
			}
		})
	}
}

// watch records the age of other survivors' writes when they arrive at p.
func (f *faultyCluster) watch(p *fixture.Node) {
	for c := range p.Map.Watch(f.t.Context(), model.WatchConfig{}) {
		if c.Replica.Node == p.Name || c.Replica.Node == victim {
			continue
		}
		f.mu.Lock()
		f.ages[p.Name+" "+c.Value] = time.Since(c.Time.Time())
		f.mu.Unlock()
	}
}

// measure returns the 99th percentile of the ages of the writes that arrive during d.
func (f *faultyCluster) measure(d time.Duration) time.Duration {
	f.mu.Lock()
	clear(f.ages)
	f.mu.Unlock()
	time.Sleep(d)
	f.mu.Lock()
	defer f.mu.Unlock()
	ages := slices.Sorted(maps.Values(f.ages))
	if want := int(d/writeInterval) * len(survivors) * (len(survivors) - 1); len(ages) < want*98/100 {
		f.t.Errorf("%d writes arrived in %v, want about %d", len(ages), d, want)
	}
	return ages[len(ages)*99/100]
}

// awaitAgreement waits until every node shows exactly the values that were written.
func (f *faultyCluster) awaitAgreement() {
	f.t.Helper()
	fixture.Eventually(f.t, 10*time.Second, "all nodes have all writes", func() bool {
		for _, p := range f.peers {
			if !p.Status().Clean || !maps.Equal(maps.Collect(p.Map.All()), f.written) {
				return false
			}
		}
		return true
	})
	want := f.peers[victim].Status()
	for name, p := range f.peers {
		if s := p.Status(); s.Vector.Compare(want.Vector) != clock.Equal || s.Spaces[0].Hash != want.Spaces[0].Hash {
			f.t.Errorf("%s has the vector %v and %s has %v, want equal vectors and state hashes", name, s.Vector, victim, want.Vector)
		}
		fixture.CheckInvariants(f.t, p)
	}
}

// pausable is a transport that can simulate a stalled process. While it is paused, outgoing
// messages are dropped, and incoming ones queue up as far as there is room.
type pausable struct {
	*memnet.Endpoint
	in     chan transport.Packet
	pause  chan bool
	paused atomic.Bool
}

func newPausable(e *memnet.Endpoint) *pausable {
	h := &pausable{Endpoint: e, in: make(chan transport.Packet), pause: make(chan bool)}
	go h.run()
	return h
}

func (h *pausable) run() {
	defer close(h.in)
	for {
		select {
		case is := <-h.pause:
			for is {
				is = <-h.pause
			}
		case p, ok := <-h.Endpoint.Receive():
			if !ok {
				return
			}
			h.in <- p
		}
	}
}

func (h *pausable) setPaused(held bool) {
	h.paused.Store(held)
	h.pause <- held
}

func (h *pausable) Receive() <-chan transport.Packet { return h.in }

func (h *pausable) Send(to string, ch transport.Channel, msg []byte) error {
	if h.paused.Load() {
		return nil
	}
	return h.Endpoint.Send(to, ch, msg)
}
