//go:build long || race

package virtual

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// All nodes write while the network loses, duplicates, and delays messages, and is partitioned for
// a while. The invariants hold throughout, and the nodes agree in the end.
func TestClusterConverges(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, tt := range []struct {
		name   string
		seed   uint64
		size   int
		change fixture.Option
	}{
		{"defaults", 1, fixture.Size(10, 20), func(*gossip.Config) {}},
		{"small budget", 2, 10, func(c *gossip.Config) { c.Budget = 600; c.MaxUpdate = 2000; c.Interval = 200 * time.Millisecond }},
		{"small datagrams", 3, 10, func(c *gossip.Config) { c.MaxDatagram = 512; c.MaxUpdate = 5000 }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			bubble.Test(t, func(t *testing.T) { converge(t, tt.seed, tt.size, fixture.Size(20, 50), tt.change) })
		})
	}
}

func converge(t *testing.T, seed uint64, size, writes int, change fixture.Option) {
	rng := rand.New(rand.NewPCG(seed, 0))
	net := memnet.New(memnet.Config{Seed: int64(seed), Faults: memnet.Faults{
		Loss: 0.3, Duplicate: 0.2, Streams: true, MinDelay: time.Millisecond, MaxDelay: 100 * time.Millisecond,
	}})
	w := newChecker(t)
	var mu sync.Mutex
	var maximum [2]int
	nodes, recorders := make([]*fixture.Node, size), make([]*checkedMap, size)
	for i := range nodes {
		nodes[i] = fixture.StartBare(t, net, fmt.Sprintf("n%02d", i), func(c *gossip.Config) {
			change(c)
			c.Seed = int64(seed)*100 + int64(i)
			limit := [2]int{
				transport.Datagram: cmp.Or(c.MaxDatagram, defaultMaxDatagram),
				transport.Stream:   cmp.Or(c.MaxUpdate, defaultMaxUpdate) + 64<<10,
			}
			c.Transport = sizeChecker{Endpoint: c.Transport.(*memnet.Endpoint), t: t, name: c.Name, limit: limit, mu: &mu, largest: &maximum}
		})
		recorders[i] = &checkedMap{w: w}
		fixture.Must(t, nodes[i].Attach("s", recorders[i]))
	}
	look := func() {
		synctest.Wait()
		for i, n := range nodes {
			w.check(n, recorders[i])
		}
	}
	for step := range writes {
		for _, r := range rng.Perm(size) {
			key := fmt.Sprint(rng.IntN(size * 3))
			var err error
			if rng.IntN(4) == 0 {
				err = recorders[r].Delete(t.Context(), key)
			} else {
				err = recorders[r].Set(t.Context(), key, fmt.Sprintf("%d/%d/%0*d", r, step, 1+rng.IntN(300), 0))
			}
			fixture.Must(t, err)
		}
		switch step {
		case writes / 3:
			net.Partition([]string{"n00", "n01", "n02", "n03"}, []string{"n04", "n05"})
		case 2 * writes / 3:
			net.Heal()
		}
		time.Sleep(time.Duration(rng.IntN(400)) * time.Millisecond)
		look()
	}
	start := time.Now()
	fixture.Eventually(t, 2*time.Minute, "all nodes agree", func() bool {
		first := nodes[0].Status()
		for _, n := range nodes {
			if s := n.Status(); !s.Clean || s.Vector.String() != first.Vector.String() {
				return false
			}
		}
		return true
	})
	look()
	if got := len(w.states); got == 0 {
		t.Error("the checker never saw a clean state")
	}
	t.Logf("all agree after %v; %d updates, largest datagram %d, stream %d", time.Since(start), len(w.updates), maximum[0], maximum[1])
}

// A checker records every update that any node applies, and compares the nodes' states with those
// updates.
type checker struct {
	t *testing.T

	mu      sync.Mutex
	updates map[clock.Dot]*model.Update
	vectors map[string]clock.Vector // by node, as last seen
	states  map[string]string       // state hashes of clean nodes, by vector
}

func newChecker(t *testing.T) *checker {
	return &checker{
		t: t, updates: map[clock.Dot]*model.Update{},
		vectors: map[string]clock.Vector{}, states: map[string]string{},
	}
}

// A checkedMap is a map that reports its updates to a checker.
type checkedMap struct {
	model.Map[string]
	w *checker
}

func (r *checkedMap) Apply(u *model.Update) model.Effect {
	r.w.applied(u)
	return r.Map.Apply(u)
}

// applied checks that a dot has the same content on every node.
func (w *checker) applied(u *model.Update) {
	w.mu.Lock()
	defer w.mu.Unlock()
	content := func(u *model.Update) string { return fmt.Sprint(u.Time, u.Space, u.Key, u.Value, u.Kind) }
	if old := w.updates[u.Dot]; old == nil {
		w.updates[u.Dot] = u
	} else if old.Time != u.Time || old.Space != u.Space || old.Kind != u.Kind || !bytes.Equal(old.Key, u.Key) || !bytes.Equal(old.Value, u.Value) {
		w.t.Errorf("%v has two contents: %s and %s", u.Dot, content(old), content(u))
	}
}

// check verifies the current state of one node.
func (w *checker) check(n *fixture.Node, m *checkedMap) {
	fixture.CheckInvariants(w.t, n)
	testhook.Pause(n.Node, func() { w.checkPaused(n, m) })
}

func (w *checker) checkPaused(n *fixture.Node, m *checkedMap) {
	pruned := func(r clock.Replica) (ok bool) {
		testhook.ReadEngine(n.Node, func(e *engine.Engine) { ok = e.IsVanished(r) })
		return ok
	}
	s := n.Status()
	shown := maps.Collect(m.All())

	w.mu.Lock()
	defer w.mu.Unlock()
	name := n.Name
	known := s.Vector
	for r, version := range w.vectors[name].All() {
		switch {
		case s.Vector.Version(r) >= version:
		case pruned(r):
			known.Merge(clock.NewVector([]clock.Entry{{Replica: r, Version: version}}))
		default:
			w.t.Errorf("the vector of %s went back from %v to %v", name, w.vectors[name], s.Vector)
		}
	}
	w.vectors[name] = known
	if !s.Clean {
		return
	}
	if want := w.expected(known); !maps.Equal(shown, want) {
		w.t.Errorf("%s is clean at %v and shows %v, want %v", name, known, shown, want)
	}
	vector, state := known.String(), ""
	for _, sp := range s.Spaces { // without tombstones, which nodes collect at different times
		state += fmt.Sprint(sp.Space, sp.Updates-sp.Tombstones, sp.Hash, " ")
	}
	if old, ok := w.states[vector]; ok && old != state {
		w.t.Errorf("at the vector %v, %s has the state %s, but another node had %s", known, name, state, old)
	}
	w.states[vector] = state
}

// expected returns the contents of a map that has exactly the updates up to v.
func (w *checker) expected(v clock.Vector) map[string]string {
	newest := map[string]*model.Update{}
	var m model.Map[string]
	for dot, u := range w.updates {
		if old := newest[string(u.Key)]; v.Covers(dot) && (old == nil || m.Supersedes(u, old)) {
			newest[string(u.Key)] = u
		}
	}
	shown := map[string]string{}
	for key, u := range newest {
		if !u.IsTombstone() {
			shown[key] = string(u.Value)
		}
	}
	return shown
}

// sizeChecker is a transport that checks that no message is over its limit.
type sizeChecker struct {
	*memnet.Endpoint
	t       *testing.T
	name    string
	limit   [2]int // by channel
	mu      *sync.Mutex
	largest *[2]int
}

func (s sizeChecker) Send(to string, ch transport.Channel, msg []byte) error {
	if len(msg) > s.limit[ch] {
		s.t.Errorf("%s sends a %v of %d bytes, limit %d", s.name, ch, len(msg), s.limit[ch])
	}
	s.mu.Lock()
	s.largest[ch] = max(s.largest[ch], len(msg))
	s.mu.Unlock()
	return s.Endpoint.Send(to, ch, msg)
}

// A recordedCluster is a cluster with a checker and a record of all its messages.
type recordedCluster struct {
	t   *testing.T
	net *memnet.Network
	w   *checker
	rng *rand.Rand

	nodes     map[string]*fixture.Node
	recorders map[string]*checkedMap
	packets   []transport.Packet
	writes    int
}

func (r *recordedCluster) start(name string) {
	n := fixture.StartBare(r.t, r.net, name)
	r.nodes[name], r.recorders[name] = n, &checkedMap{w: r.w}
	delete(r.w.vectors, name) // a restarted node starts with an empty vector
	fixture.Must(r.t, n.Attach("s", r.recorders[name]))
}

func (r *recordedCluster) stop(name string, leave bool) {
	stop := r.nodes[name].Close
	if leave {
		stop = func() error { return r.nodes[name].Leave(r.t.Context()) }
	}
	fixture.Must(r.t, stop())
	delete(r.nodes, name)
	delete(r.recorders, name)
}

func (r *recordedCluster) names() []string { return slices.Sorted(maps.Keys(r.nodes)) }

// write sets or deletes a random key on a random node.
func (r *recordedCluster) write() {
	r.writes++
	names := r.names()
	m, key := r.recorders[names[r.rng.IntN(len(names))]], fmt.Sprint(r.rng.IntN(50))
	err := m.Set(r.t.Context(), key, fmt.Sprint("value ", r.writes))
	if r.rng.IntN(4) == 0 {
		err = m.Delete(r.t.Context(), key)
	}
	fixture.Must(r.t, err)
}

// check verifies the invariants on all nodes.
func (r *recordedCluster) check() {
	synctest.Wait()
	for name, n := range r.nodes {
		r.w.check(n, r.recorders[name])
	}
}

// state describes a node's vector, state hashes, and values.
func (r *recordedCluster) state(name string) string {
	s := r.nodes[name].Status()
	return fmt.Sprint(s.Self, s.Clean, s.Vector, s.Spaces, maps.Collect(r.recorders[name].All()))
}

func (r *recordedCluster) settle(limit time.Duration) {
	r.t.Helper()
	fixture.Eventually(r.t, limit, "all nodes agree", func() bool {
		var first string
		for _, n := range r.nodes {
			s := n.Status()
			state := fmt.Sprint(s.Vector, s.Spaces)
			if !s.Clean || first != "" && state != first {
				return false
			}
			first = state
		}
		return true
	})
	r.check()
}

// replay injects packets into all nodes in random order. It calls between after each batch.
func (r *recordedCluster) replay(part []transport.Packet, between func()) {
	const batch = 200 // packets per batch, which must fit in a receive queue
	part = slices.Clone(part)
	r.rng.Shuffle(len(part), func(i, j int) { part[i], part[j] = part[j], part[i] })
	for run := range slices.Chunk(part, batch) {
		for _, p := range run {
			for name := range r.nodes {
				r.net.Inject(name, p.Channel, p.Bytes)
			}
		}
		synctest.Wait()
		time.Sleep(10 * time.Millisecond)
		between()
	}
}

func testReplayOfAnHour(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		r := &recordedCluster{
			t: t, w: newChecker(t), rng: rand.New(rand.NewPCG(1, 2)),
			net:   memnet.New(memnet.Config{Faults: memnet.Faults{Loss: 0.05, MaxDelay: 30 * time.Millisecond, Streams: true}}),
			nodes: map[string]*fixture.Node{}, recorders: map[string]*checkedMap{},
		}
		r.net.Tap(func(_, _ string, ch transport.Channel, msg []byte) {
			r.packets = append(r.packets, transport.Packet{Channel: ch, Bytes: slices.Clone(msg)})
		})
		for _, name := range nodeNames(4) {
			r.start(name)
		}
		for minute := range 60 {
			for range 6 {
				r.write()
				time.Sleep(10 * time.Second)
			}
			switch minute {
			case 20:
				r.stop("d", true)
			case 30:
				r.stop("c", false)
			case 32:
				r.start("c")
			case 40:
				r.net.Partition([]string{"a"}, []string{"b", "c"})
			case 45:
				r.net.Heal()
			}
			r.check()
		}
		r.net.SetFaults(memnet.Faults{})
		r.settle(time.Minute)
		time.Sleep(10 * time.Second)
		r.net.Tap(nil)

		before, heap := map[string]string{}, fixture.LiveHeap()
		for _, name := range r.names() {
			before[name] = r.state(name)
		}
		started := time.Now()
		r.replay(r.packets, func() {})
		time.Sleep(time.Minute) // until the replayed exchanges have timed out
		synctest.Wait()
		grown := fixture.LiveHeap() - heap
		for name, want := range before {
			if got := r.state(name); got != want {
				t.Errorf("%s was changed by the replay:\n%s\n%s", name, want, got)
			}
			if s := r.nodes[name].Status().Stats; s.Forks+s.Mismatches+s.Epochs > 0 {
				t.Errorf("%s has %+v after the replay, want no forks, mismatches, or new epochs", name, s)
			}
		}
		if grown > 4<<20 {
			t.Errorf("the replay left %d KiB on the heap, want at most 4 MiB", grown>>10)
		}
		if n := r.net.Counters().Dropped; n > 0 {
			t.Errorf("%d messages overflowed a queue, so they were not tested", n)
		}
		r.check()
		t.Logf("%d messages to %d nodes in %v: %d KiB more on the heap", len(r.packets), len(before), time.Since(started), grown>>10)

		r.start("e")
		runs := 0
		r.replay(r.packets[len(r.packets)*9/10:], func() { // the last minutes
			if runs++; runs%10 == 0 {
				r.write()
				r.check()
			}
		})
		r.settle(10 * time.Second)
	})
}
