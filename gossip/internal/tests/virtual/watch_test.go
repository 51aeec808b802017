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

	"github.com/prometheus/client_golang/prometheus"
	"pgregory.net/rapid"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var withState = model.WatchConfig{State: true}

// A mirror rebuilds a map from the changes that a watch yields. It takes one change for each value
// received from gate, or all of them if gate is nil.
type mirror struct {
	gate    chan struct{}
	onState func(map[string]string) // called after each change without More
	ended   chan struct{}
	changes atomic.Int64

	mu       sync.Mutex
	shown    map[string]string
	problems []string
}

// startMirror starts a mirror of m.
func startMirror(ctx context.Context, m *model.Map[string], cfg model.WatchConfig, gate chan struct{}, moment func(map[string]string)) *mirror {
	r := &mirror{gate: gate, onState: moment, ended: make(chan struct{}), shown: map[string]string{}}
	go func() {
		defer close(r.ended)
		for c := range m.Watch(ctx, cfg) {
			if r.gate != nil {
				<-r.gate
			}
			r.changes.Add(1)
			r.apply(c)
		}
	}()
	synctest.Wait() // until the watch has started
	return r
}

func (r *mirror) apply(c model.MapChange[string]) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if old, ok := r.shown[c.Key]; ok != c.Existed || old != c.Old || c.Deleted && !ok {
		r.problems = append(r.problems, fmt.Sprintf("%+v, but the watch has shown %q, %v", c, old, ok))
	}
	if c.Deleted {
		delete(r.shown, c.Key)
	} else {
		r.shown[c.Key] = c.Value
	}
	if r.onState != nil && !c.More {
		r.onState(r.shown)
	}
}

// matches returns the condition that the mirror equals m.
func (r *mirror) matches(t *testing.T, m *model.Map[string]) func() bool {
	return func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, w := range r.problems {
			t.Error(w)
		}
		r.problems = nil
		return maps.Equal(r.shown, maps.Collect(m.All()))
	}
}

func TestWatchAcrossNodes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b")
		a.Set(t, "before", "v")
		fixture.Eventually(t, 5*time.Second, "b has the write", b.Has("before", "v"))
		next := make(chan model.MapChange[string])
		go func() {
			for c := range b.Map.Watch(t.Context(), withState) {
				next <- c
			}
		}()
		if c := <-next; c.Key != "before" || c.Value != "v" || c.Replica != a.Status().Self || c.More {
			t.Errorf("first change = %+v, want the existing key, written by a", c)
		}
		for _, tt := range []struct {
			by    *fixture.Node
			value string
			old   string
		}{{a, "1", ""}, {b, "2", "1"}, {a, "", "2"}, {b, "3", ""}} {
			start := time.Now()
			if tt.value == "" {
				_ = tt.by.Map.Delete(t.Context(), "k")
			} else {
				tt.by.Set(t, "k", tt.value)
			}
			c := <-next
			if c.Key != "k" || c.Value != tt.value || c.Deleted != (tt.value == "") || c.Old != tt.old || c.Existed != (tt.old != "") ||
				c.Replica != tt.by.Status().Self || c.Time.Time().Before(start.Truncate(time.Millisecond)) {
				t.Errorf("write of %q on %s: got the change %+v, want one with the old value %q", tt.value, tt.by.Name, c, tt.old)
			}
			if took := time.Since(start); took > time.Second {
				t.Errorf("write of %q on %s reached the watch on b after %v, want at most 1s", tt.value, tt.by.Name, took)
			}
			fixture.Eventually(t, 5*time.Second, "both nodes agree", fixture.Agree(a, b))
		}
	})
}

// A blocked watch delays nothing else and buffers at most one change per key. It yields the latest
// values when it resumes.
func TestSlowWatch(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		registry := prometheus.NewPedanticRegistry()
		a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b", fixture.Metrics(registry))
		gate := make(chan struct{})
		slow := startMirror(t.Context(), &b.Map, withState, gate, nil)
		fast := startMirror(t.Context(), &b.Map, withState, nil, nil)
		for round := range 50 {
			for k := range 20 {
				a.Set(t, fmt.Sprint("k", k), fmt.Sprint(round))
			}
			a.Set(t, "passing", "v")
			time.Sleep(time.Second)
			_ = a.Map.Delete(t.Context(), "passing")
			time.Sleep(time.Second)
			if !fast.matches(t, &b.Map)() || !fixture.Agree(a, b)() {
				t.Fatalf("round %d: the blocked watch has delayed replication or the other watch", round)
			}
		}
		const perWatch = 2 * (20 + 1) // one buffered and one taken change for each key
		got := fixture.Scrape(t, registry)
		if n := got[`scuttlebutt_watchers{node="b"}`]; n != 2 {
			t.Errorf("%v watchers, want 2", n)
		}
		if n := got[`scuttlebutt_watch_pending{node="b"}`]; n < 20 || n > perWatch {
			t.Errorf("%v changes are buffered after 50 writes to each of 20 keys, want 20 to %d", n, perWatch)
		}
		close(gate)
		fixture.Eventually(t, time.Second, "the slow watch has caught up", slow.matches(t, &b.Map))
		if s, f := slow.changes.Load(), fast.changes.Load(); s > perWatch || f < 50*22 {
			t.Errorf("the slow watch saw %d changes, want at most %d; the fast one saw %d, want all", s, perWatch, f)
		}
		if n := fixture.Scrape(t, registry)[`scuttlebutt_watch_pending{node="b"}`]; n != 0 {
			t.Errorf("%v changes are buffered after the watches caught up, want 0", n)
		}
	})
}

// The body of a watch loop may write to the watched map, and may start another watch.
func TestWatchBodyMayDoAnything(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := fixture.StartAlone(t, "a")
		a.Set(t, "k", "0")
		for c := range a.Map.Watch(t.Context(), withState) {
			if c.Value == "10" {
				break
			}
			err := a.Map.Update(t.Context(), "k", func(old string, _ bool) string {
				var n int
				fmt.Sscan(old, &n)
				return fmt.Sprint(n + 1)
			})
			fixture.Must(t, err)
			for range a.Map.Watch(t.Context(), withState) {
				break
			}
		}
	})
}

// No change is missing or repeated between the initial state and the first change, even under
// constant writes.
func TestWatchStartsWithoutGap(t *testing.T) {
	testutil.SkipIfShort(t)
	bubble.Test(t, func(t *testing.T) {
		a := fixture.StartAlone(t, "a")
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			for i := 0; ctx.Err() == nil; i++ {
				_ = a.Map.Set(ctx, "k", fmt.Sprint(i))
			}
		}()
		for range 300 {
			r := mirror{shown: map[string]string{}}
			n := 0
			for c := range a.Map.Watch(ctx, withState) {
				r.apply(c)
				if n++; n == 3 {
					break
				}
			}
			if len(r.problems) > 0 {
				t.Fatal(r.problems)
			}
		}
		cancel()
		<-done
	})
}

// Many watches start and stop during writes on two nodes. This test is for the race detector.
func TestManyWatches(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b")
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		for i := range 100 {
			p, cfg := []*fixture.Node{a, b}[i%2], model.WatchConfig{State: i%3 > 0, Prefix: strings.Repeat("1", i%2)}
			wg.Go(func() {
				for ctx.Err() == nil {
					n := 0
					for range p.Map.Watch(ctx, cfg) {
						if n++; n > i {
							break
						}
					}
					time.Sleep(time.Millisecond)
				}
			})
		}
		for g := range 4 {
			p := []*fixture.Node{a, b}[g%2]
			for i := range 200 {
				if key := fmt.Sprint(i % 17); i%5 == 0 {
					_ = p.Map.Delete(ctx, key)
				} else {
					_ = p.Map.Update(ctx, key, func(old string, ok bool) string { return fmt.Sprint(i) })
				}
				time.Sleep(time.Millisecond)
			}
		}
		final := startMirror(ctx, &b.Map, withState, nil, nil)
		fixture.Eventually(t, 10*time.Second, "both nodes agree", fixture.Agree(a, b))
		if !final.matches(t, &a.Map)() {
			t.Errorf("the last watch shows %v, want %v", final.shown, maps.Collect(a.Map.All()))
		}
		cancel()
		wg.Wait()
		<-final.ended
	})
}

// history is a watcher that records every state of the keys with a prefix. It never yields.
type history struct {
	prefix string
	now    map[string]string
	states map[string]bool
}

func (h *history) Start() {
	h.now, h.states = map[string]string{}, map[string]bool{}
	h.states[fingerprint(h.now)] = true // the watch starts before the first write
}

func (h *history) Note(c model.Change) {
	if key := string(c.New.Key); strings.HasPrefix(key, h.prefix) {
		if delete(h.now, key); !c.New.IsTombstone() {
			h.now[key] = string(c.New.Value)
		}
		h.states[fingerprint(h.now)] = true
	}
}

func (h *history) Take() bool { return false }

func (h *history) Len() int { return 0 }

func fingerprint(m map[string]string) string {
	var b strings.Builder
	for _, key := range slices.Sorted(maps.Keys(m)) {
		fmt.Fprintf(&b, "%q=%q ", key, m[key])
	}
	return b.String()
}

// For any writes on two nodes and any pace of reading, every state that a watch shows is one that
// the map has had, and the last one is the map's final state.
func TestWatchReplays(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		bubble.Test(t, func(t *testing.T) { watchReplays(t, rt) })
	})
}

func watchReplays(t *testing.T, rt *rapid.T) {
	net := memnet.New(memnet.Config{Seed: 1, Faults: memnet.Faults{MinDelay: time.Millisecond, MaxDelay: 40 * time.Millisecond, Loss: 0.1}})
	peers := []*fixture.Node{fixture.StartBare(t, net, "a"), fixture.StartBare(t, net, "b")}
	defer func() {
		for _, p := range peers {
			_ = p.Close()
		}
	}()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	type watching struct {
		*mirror
		of     *fixture.Node
		prefix string
	}
	var watches []watching
	histories := map[*fixture.Node]map[string]*history{}
	for _, p := range peers {
		m := &hostedMap{Map: &p.Map}
		fixture.Must(t, p.Attach("s", m))
		histories[p] = map[string]*history{}
		for _, prefix := range []string{"", "a"} {
			h := &history{prefix: prefix}
			histories[p][prefix] = h
			go m.host.Watch(ctx, h)(func() bool { return true })
		}
	}
	synctest.Wait() // until the histories have started
	begin := func(cfg model.WatchConfig) {
		p := rapid.SampledFrom(peers).Draw(rt, "watched")
		h := histories[p][cfg.Prefix]
		w := watching{of: p, prefix: cfg.Prefix, mirror: startMirror(ctx, &p.Map, cfg, make(chan struct{}), func(shown map[string]string) {
			testhook.Pause(p.Node, func() { // guards the history
				if !h.states[fingerprint(shown)] {
					rt.Errorf("a watch on %s showed %s, which the map never held", p.Name, fingerprint(shown))
				}
			})
		})}
		watches = append(watches, w)
	}
	begin(model.WatchConfig{}) // starts before the first write, so it needs no initial state
	for i := range rapid.IntRange(1, 40).Draw(rt, "steps") {
		p := rapid.SampledFrom(peers).Draw(rt, "peer")
		key := rapid.SampledFrom([]string{"", "a", "ab", "b"}).Draw(rt, "key")
		switch rapid.IntRange(0, 9).Draw(rt, "step") {
		case 0:
			begin(model.WatchConfig{State: true, Prefix: rapid.SampledFrom([]string{"", "a"}).Draw(rt, "prefix")})
		case 1:
			time.Sleep(time.Duration(rapid.IntRange(1, 100).Draw(rt, "ms")) * time.Millisecond)
		case 2, 3, 4:
			w := rapid.SampledFrom(watches).Draw(rt, "reader")
			for range rapid.IntRange(1, 4).Draw(rt, "reads") {
				synctest.Wait()
				select {
				case w.gate <- struct{}{}:
				default: // the watch has no change to take
				}
			}
		case 5, 6:
			_ = p.Map.Delete(ctx, key)
		default:
			_ = p.Map.Set(ctx, key, fmt.Sprint(i))
		}
	}
	for _, w := range watches {
		close(w.gate)
	}
	fixture.Eventually(t, time.Minute, "both nodes agree", fixture.Agree(peers...))
	for _, w := range watches {
		w.mu.Lock()
		if want := maps.Collect(w.of.Map.Prefix(w.prefix)); !maps.Equal(w.shown, want) || len(w.problems) > 0 {
			rt.Errorf("the watch shows %v, want %v; problems: %q", w.shown, want, w.problems)
		}
		w.mu.Unlock()
	}
	cancel()
	for _, w := range watches {
		<-w.ended
	}
}
