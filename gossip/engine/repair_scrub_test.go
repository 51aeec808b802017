//go:build long

package engine_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// In a store that one scrub covers completely, damage to an update or to the model is found and
// counted in the next exchange with equal vectors, whichever node starts it. The first exchange
// that the damaged node starts repairs it.
func TestDamageIsFoundAtTheNextExchange(t *testing.T) {
	t.Parallel()
	c := newEnginePair(t)
	c.nodes[0].fill(t, c.now, 60)
	c.converge(t)
	rng := rand.New(rand.NewSource(1))
	for i := range 16 {
		how := []engine.Corruption{engine.CorruptFlip, engine.CorruptModel}[i/4%2]
		victim, initiator := c.nodes[i%2], i/2%2
		before, equal := victim.Stats().Damaged, c.equal
		d, ok := victim.Corrupt(how, rng)
		if !ok {
			t.Fatal("nothing to damage")
		}
		c.round(t, initiator)
		if got := victim.Stats().Damaged - before; got != 1 || c.equal == equal {
			t.Fatalf("damaged %v on %v: found %d damaged updates after %d equal exchanges started by n%d, want 1", d, victim.Self(), got, c.equal-equal, initiator)
		}
		if !victim.Clean() {
			c.round(t, i%2)
		}
		if victim.m.Len() != 60 {
			t.Fatalf("the model has %d keys, want 60", victim.m.Len())
		}
		if a, b := c.nodes[0].Spaces()[0], c.nodes[1].Spaces()[0]; a != b || a.Updates != 60 {
			t.Fatalf("damaged %v: spaces after a repair = %v and %v, want them equal with 60 updates", d, a, b)
		}
		if err := victim.Check(); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 60 {
		key := fmt.Sprintf("key-%016d", i)
		a, _ := c.nodes[0].m.Get(key)
		if b, ok := c.nodes[1].m.Get(key); !ok || string(a) != string(b) {
			t.Errorf("%s = %x and %x, want equal values", key, a, b)
		}
	}
}

// A larger store is scrubbed in parts with a limited number of updates and bytes. Finding damage
// takes at most one exchange per part.
func TestDamageInLargeStore(t *testing.T) {
	t.Parallel()
	many := func(c *enginePair) { c.nodes[0].fill(t, c.now, 1500) }
	large := func(c *enginePair) {
		for i := range 14 {
			d := model.Draft{Key: fmt.Append(nil, i), Value: make([]byte, 32<<10)}
			if _, err := c.nodes[0].Write(c.now, "map", []model.Draft{d}); err != nil {
				t.Fatal(err)
			}
		}
	}
	for desc, fill := range map[string]func(*enginePair){"many updates": many, "many bytes": large} {
		c := newEnginePair(t)
		for _, n := range c.nodes {
			n.SetScrub(1000, 256<<10)
		}
		fill(c)
		c.converge(t)
		rng := rand.New(rand.NewSource(1))
		for _, how := range []engine.Corruption{engine.CorruptFlip, engine.CorruptModel} {
			longest, parts := 0, 2
			for try := 0; try < max(1, *seeds/10) || longest < 2 && try < 9; try++ { // until the damage is not in the next part
				if _, ok := c.nodes[1].Corrupt(how, rng); !ok {
					t.Fatal("nothing to damage")
				}
				took, before := 0, c.nodes[1].Stats().Damaged
				for ; c.nodes[1].Stats().Damaged == before && took <= parts; took++ {
					c.round(t, took%2)
				}
				longest = max(longest, took)
				c.round(t, 0) // repaired by now
			}
			if longest < 2 || longest > parts {
				t.Errorf("%s, corruption %d: found after %d exchanges at most, want 2 to %d", desc, how, longest, parts)
			}
		}
		if !c.same() {
			t.Errorf("%s: spaces after the repairs = %v and %v, want them equal", desc, c.nodes[0].Spaces(), c.nodes[1].Spaces())
		}
	}
}

// Damage is found after about ScrubPeriod, regardless of the store's size and the frequency of
// exchanges.
func TestScrubPeriod(t *testing.T) {
	t.Parallel()
	for _, step := range []time.Duration{500 * time.Millisecond, 10 * time.Second} {
		c := newEnginePair(t)
		c.nodes[0].fill(t, c.now, 100_000)
		c.nodes[0].SetScrub(1, 1) // only the other node scrubs
		c.converge(t)
		victim := c.nodes[1]
		c.step = step
		for victim.Scrubbed() == (clock.Dot{}) {
			c.round(t, 0)
		}
		last, looked := victim.Scrubbed(), c.now // damage here is found one pass later
		victim.Flip(last)
		for i := 0; victim.Stats().Damaged == 0 && c.now.Sub(looked) < 2*engine.ScrubPeriod; i++ {
			c.round(t, i%2)
		}
		if took := c.now.Sub(looked); took < engine.ScrubPeriod/2 || took > engine.ScrubPeriod*11/10 {
			t.Errorf("a round every %v: found after %v, want about %v", step, took, engine.ScrubPeriod)
		}
	}
}

// Frequent exchanges scrub twice per Interval, unless a pass needs more parts than that.
func TestScrubFrequency(t *testing.T) {
	t.Parallel()
	const retained = 2000
	for _, tt := range []struct{ updates, bytes, minParts, maxParts int }{
		{64, 1 << 20, 1200, 1200},
		{1, 1 << 20, retained, 3 * retained},
		{64, 100, retained, 3 * retained},
	} {
		c := newEnginePair(t)
		n := c.nodes[0]
		n.fill(t, c.now, retained)
		n.SetScrub(tt.updates, tt.bytes)
		parts := 0
		for elapsed := time.Duration(0); elapsed < engine.ScrubPeriod; elapsed += 20 * time.Millisecond {
			last := n.Scrubbed()
			n.ScrubAt(c.now.Add(elapsed))
			if n.Scrubbed() != last {
				parts++
			}
		}
		if parts < tt.minParts || parts > tt.maxParts {
			t.Errorf("parts of %d updates or %d bytes: %d in one period, want %d to %d", tt.updates, tt.bytes, parts, tt.minParts, tt.maxParts)
		}
	}
}

// A damaged update with a TTL is repaired too, although state hashes exclude it.
func TestDamagedUpdateWithTTL(t *testing.T) {
	t.Parallel()
	c := newEnginePair(t)
	d := model.Draft{Key: []byte("k"), Value: []byte("value"), TTL: time.Hour}
	if _, err := c.nodes[0].Write(c.now, "map", []model.Draft{d}); err != nil {
		t.Fatal(err)
	}
	c.converge(t)
	for i := range 2 {
		victim := c.nodes[i]
		if _, ok := victim.Corrupt(engine.CorruptFlip, rand.New(rand.NewSource(1))); !ok {
			t.Fatal("nothing to flip")
		}
		c.round(t, 0) // both nodes scrub
		c.round(t, i) // the victim fetches the update again
		if v, ok := victim.m.Get("k"); string(v) != "value" || victim.Stats().Damaged != 1 {
			t.Errorf("n%d: Get = %q, %t with %d damaged; want the original value and 1", i, v, ok, victim.Stats().Damaged)
		}
		before := victim.Stats().Repairs
		if c.round(t, i); victim.Stats().Repairs != before {
			t.Errorf("n%d started a second repair", i)
		}
	}
}

// A damaged update is never sent. The sender detects the damage and sends an open hole instead.
func TestDamageIsNotPassedOn(t *testing.T) {
	t.Parallel()
	for _, cleaning := range []bool{false, true} {
		w := newWorld(t, 1, 1, engine.Config{})
		n := w.nodes[0]
		for i := range 5 {
			w.mustWrite(n, "s", fmt.Sprint("k", i), "value")
		}
		n.e.Flip(clock.Dot{Replica: n.e.Self(), Version: 3})
		m := syn(1)
		m.Cleaning = cleaning
		var got []clock.Version
		for _, env := range inject(t, w, n, m).Send {
			if env.Message.Cleaning != cleaning {
				t.Errorf("cleaning %t was answered with %t", cleaning, env.Message.Cleaning)
			}
			for _, b := range env.Message.Batches {
				if b.Closed || b.Through != 5 {
					t.Errorf("cleaning %t: batch through %d, closed %t; want an open one through 5", cleaning, b.Through, b.Closed)
				}
				for _, u := range b.Updates {
					got = append(got, u.Version)
				}
			}
		}
		if fmt.Sprint(got) != "[1 2 4 5]" {
			t.Errorf("cleaning %t: versions %v were passed on, want all but the third", cleaning, got)
		}
		if damaged := n.e.Stats().Damaged; !cleaning && damaged != 1 {
			t.Errorf("Damaged = %d, want 1", damaged)
		}
	}
}

// One scrub skips a bounded number of empty replicas, and a whole pass still reaches every update.
func TestScrubAmongEmptyReplicas(t *testing.T) {
	t.Parallel()
	c := newLargeCluster(t, 1000)
	c.empty()
	c.node.SetScrub(64, 1<<20)
	for _, i := range []int{0, 65, 66, 500, 998} {
		c.node.Flip(c.remoteWrite(c.others[i], c.now, c.node))
	}
	c.node.Scrub()
	first := c.node.Stats().Damaged
	for range 1000 / 64 {
		c.node.Scrub()
	}
	if all := c.node.Stats().Damaged; first == 5 || all != 5 {
		t.Errorf("one scrub found %d of 5 damaged updates and a whole pass %d, want fewer than 5 and 5", first, all)
	}
}

// scriptedHost is the model.Host of the space "log". A watch runs the steps in order, and then ends.
type scriptedHost struct {
	noHost
	e       *engine.Engine
	steps   []func()
	changed []model.Change // not yet passed to the watch
}

func (h *scriptedHost) Self() clock.Replica { return h.e.Self() }

func (h *scriptedHost) Next() clock.Version { return h.e.LastVersion() + 1 }

func (h *scriptedHost) Write(_ context.Context, _ bool, f func(*model.Tx) error) error {
	var tx model.Tx
	if err := f(&tx); err != nil {
		return err
	}
	out, err := h.e.Write(startTime, "log", tx.Drafts())
	h.changed = append(h.changed, out.Changed...)
	return err
}

func (h *scriptedHost) Watch(_ context.Context, w model.Watcher) func(func() bool) {
	return func(yield func() bool) {
		w.Start()
		for _, step := range h.steps {
			step()
			for _, c := range h.changed {
				w.Note(c)
			}
			if h.changed = nil; w.Take() && !yield() {
				return
			}
		}
	}
}

// When a scrub restores an event that a log has lost, a watch does not yield the event again.
func TestScrubDoesNotRepeatLogEvent(t *testing.T) {
	t.Parallel()
	e := newWorld(t, 1, 1, engine.Config{}).nodes[0].e
	h, log := &scriptedHost{e: e}, new(model.Log[[]byte])
	if err := errors.Join(log.Bind(h), e.Attach("log", log)); err != nil {
		t.Fatal(err)
	}
	add := func(event string) {
		if err := log.Append(t.Context(), []byte(event)); err != nil {
			t.Fatal(err)
		}
	}
	h.steps = []func(){
		func() { add("first") },
		func() { log.Discard(e.Retained(e.Self())[0]) },
		func() { h.changed = e.Scrub().Changed },
		func() { add("second") },
	}
	var got []string
	for event := range log.Watch(t.Context(), clock.Vector{}) {
		got = append(got, string(event.Value))
	}
	if want := []string{"first", "second"}; !slices.Equal(got, want) {
		t.Errorf("the watch yielded %q, want %q", got, want)
	}
	if log.Len() != 2 || e.Stats().Damaged != 1 {
		t.Errorf("the log has %d events, of which %d were put back; want 2 and 1", log.Len(), e.Stats().Damaged)
	}
}
