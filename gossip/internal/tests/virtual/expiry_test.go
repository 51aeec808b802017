//go:build long || race

package virtual

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A watchLog records the changes that a watch yields, with their times.
type watchLog struct {
	mu    sync.Mutex
	lines []string
	ended chan struct{}
}

func logWatch(ctx context.Context, m *model.Map[string], cfg model.WatchConfig) *watchLog {
	j := &watchLog{ended: make(chan struct{})}
	begin := time.Now()
	go func() {
		defer close(j.ended)
		for c := range m.Watch(ctx, cfg) {
			line := fmt.Sprintf("%v %s=%s", time.Since(begin).Round(time.Millisecond), c.Key, c.Value)
			if c.Deleted {
				line = fmt.Sprintf("%v %s gone, was %q, by %q", time.Since(begin).Round(time.Millisecond), c.Key, c.Old, c.Replica.Node)
			}
			j.mu.Lock()
			j.lines = append(j.lines, line)
			j.mu.Unlock()
		}
	}()
	synctest.Wait() // until the watch has started
	return j
}

// take returns the changes since the last call.
func (j *watchLog) take() string {
	synctest.Wait()
	j.mu.Lock()
	defer j.mu.Unlock()
	s := strings.Join(j.lines, "; ")
	j.lines = nil
	return s
}

// A value disappears from reads and watches on all nodes in the millisecond in which it expires,
// even if the nodes are disconnected. Expiry causes no other change.
func TestExpiryEverywhere(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b")
		fixture.Must(t, a.Map.SetTTL(t.Context(), "k", "v", 10*time.Second)) // may wait until a is a member
		_, due, _ := a.Map.GetWithExpiry("k")
		begin := due.Add(-10 * time.Second)
		if off := time.Until(begin).Abs(); off > time.Millisecond { // a second update in one millisecond expires in the next
			t.Errorf("the expiry time is %v off, want at most 1ms", off)
		}
		a.Set(t, "stays", "v")
		fixture.Eventually(t, 5*time.Second, "b has both keys", fixture.HaveLen(2, b))
		if v, at, ok := b.Map.GetWithExpiry("k"); v != "v" || !ok || !at.Equal(begin.Add(10*time.Second)) {
			t.Errorf("GetWithExpiry on b = %q, %v, expiring after %v; want v, true, %v", v, ok, at.Sub(begin), 10*time.Second)
		}
		if _, at, ok := b.Map.GetWithExpiry("stays"); !ok || !at.IsZero() {
			t.Errorf("GetWithExpiry without a TTL = %v, %v; want true and the zero time", ok, at)
		}
		net.SetFaults(memnet.Faults{Loss: 1, Streams: true})
		time.Sleep(time.Until(begin.Add(5 * time.Second)))
		watches := []*watchLog{logWatch(t.Context(), &a.Map, model.WatchConfig{}), logWatch(t.Context(), &b.Map, model.WatchConfig{})}
		time.Sleep(4999 * time.Millisecond)
		for i, p := range []*fixture.Node{a, b} {
			if got := watches[i].take(); got != "" || p.Map.Len() != 2 {
				t.Errorf("%s, 1ms before the expiry: %d keys and the changes %q, want 2 and none", p.Name, p.Map.Len(), got)
			}
		}
		time.Sleep(time.Millisecond)
		for i, p := range []*fixture.Node{a, b} {
			if got, want := watches[i].take(), `5s k gone, was "v", by ""`; got != want {
				t.Errorf("%s has shown %s, want %s", p.Name, got, want)
			}
			if _, ok := p.Map.Get("k"); ok || p.Map.Len() != 1 {
				t.Errorf("%s after the expiry: k is present: %v, %d keys; want false and 1", p.Name, ok, p.Map.Len())
			}
			for key := range p.Map.All() {
				if key != "stays" {
					t.Errorf("%s: All yields the expired key %q", p.Name, key)
				}
			}
			fixture.CheckInvariants(t, p)
			if s := p.Status().Spaces[0]; s.Expired != 1 || s.Keys() != 1 {
				t.Errorf("%s: %d expired, %d keys, want 1 and 1", p.Name, s.Expired, s.Keys())
			}
		}
		time.Sleep(time.Minute)
		for _, w := range watches {
			if got := w.take(); got != "" {
				t.Errorf("the watch later showed %s, want nothing", got)
			}
		}
	})
}

// An update that arrives after it has expired is never visible, not even to a new watch or a newly
// attached model. The key can be written again.
func TestExpiredBeforeArrival(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b")
		relay := fixture.StartBare(t, net, "relay")
		a.Set(t, "k", "old")
		fixture.Eventually(t, 5*time.Second, "b has the write", b.Has("k", "old"))
		net.Partition([]string{"b"})
		fixture.Must(t, a.Map.SetTTL(t.Context(), "k", "short", time.Second))
		_ = a.Map.SetTTL(t.Context(), "l", "short", time.Second)
		time.Sleep(2 * time.Second)
		w := logWatch(t.Context(), &b.Map, withState)
		net.Heal()
		fixture.Eventually(t, time.Minute, "b has received the expired updates", fixture.HaveLen(0, b))
		time.Sleep(10 * time.Second)
		if got := w.take(); !strings.HasPrefix(got, "0s k=old; ") || !strings.HasSuffix(got, `k gone, was "old", by ""`) || strings.Count(got, ";") != 1 {
			t.Errorf("the watch on b showed %s, want only the old value and its removal", got)
		}
		var late model.Map[string]
		fixture.Must(t, relay.Attach("s", &late))
		if late.Len() != 0 {
			t.Errorf("a map that is attached later has %d keys, want 0", late.Len())
		}
		if got := logWatch(t.Context(), &late, withState).take(); got != "" {
			t.Errorf("a watch that starts later showed %s, want nothing", got)
		}
		fixture.Must(t, late.Set(t.Context(), "k", "new"))
		fixture.Eventually(t, 5*time.Second, "b has the new value", b.Has("k", "new"))
		fixture.Must(t, b.Map.Update(t.Context(), "l", func(old string, ok bool) string { return fmt.Sprint(old, ok) }))
		fixture.Eventually(t, 5*time.Second, "Update has treated the expired key as absent", a.Has("l", "false"))
	})
}

func TestSetTTLErrors(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := fixture.StartAlone(t, "a")
		for _, ttl := range []time.Duration{0, -time.Second} {
			if err := a.Map.SetTTL(t.Context(), "k", "v", ttl); err == nil || !strings.Contains(err.Error(), "TTL") || a.Map.Len() > 0 {
				t.Errorf("SetTTL(%v) = %v with %d keys, want an error about the TTL and no keys", ttl, err, a.Map.Len())
			}
		}
		if err := a.Map.SetTTL(t.Context(), "k", "v", 1<<63-1); err != nil || !a.Has("k", "v")() {
			t.Errorf("SetTTL with the largest TTL = %v, want nil and the value", err)
		}
		_ = a.Close()
		if err := a.Map.SetTTL(t.Context(), "k", "v", time.Second); !errors.Is(err, gossip.ErrClosed) {
			t.Errorf("SetTTL after Close = %v, want ErrClosed", err)
		}
	})
}

// Counter increments and set elements with a TTL expire on all nodes at once, and are then
// collected. Later increments count, even on a node that still retains the expired ones.
func TestCountersAndSetsExpire(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		names := []string{"a", "b", "c"}
		cluster := gossiptest.Start(t, names...)
		var hits [3]model.Counter
		var tags [3]model.Set[string]
		for i, name := range names {
			fixture.Must(t, cluster.Node(name).Attach("hits", &hits[i]))
			fixture.Must(t, cluster.Node(name).Attach("tags", &tags[i]))
		}
		ctx, begin := t.Context(), time.Now()
		shows := func(when time.Duration, want string) {
			t.Helper()
			time.Sleep(time.Until(begin.Add(when)))
			synctest.Wait()
			for i := range names {
				got := fmt.Sprint(maps.Collect(hits[i].All()), hits[i].Len(), slices.Collect(tags[i].All("post")), tags[i].Len("post"))
				if got != want {
					t.Errorf("after %v %s shows %s, want %s", when, names[i], got, want)
				}
			}
		}
		fixture.Must(t, hits[0].AddTTL(ctx, "home", 1, 5*time.Second))
		fixture.Must(t, hits[0].AddTTL(ctx, "home", 1, 10*time.Second))
		fixture.Must(t, tags[0].AddTTL(ctx, "post", 10*time.Second, "go", "gossip"))
		time.Sleep(5 * time.Second)
		fixture.Must(t, hits[1].AddTTL(ctx, "home", 3, 10*time.Second))
		fixture.Must(t, tags[1].Add(ctx, "post", "go"))
		shows(9*time.Second, "map[home:5] 1 [go gossip] 2")
		cluster.Partition([]string{"c"})
		shows(11*time.Second, "map[home:3] 1 [go] 1")
		shows(16*time.Second, "map[] 0 [go] 1")
		fixture.Must(t, hits[0].AddTTL(ctx, "home", 1, time.Minute))
		fixture.Must(t, hits[0].Add(ctx, "home", 7))
		cluster.Heal()
		cluster.Agree()
		shows(30*time.Second, "map[home:8] 1 [go] 1")
		shows(2*time.Minute, "map[home:7] 1 [go] 1")
		time.Sleep(10 * time.Minute)
		for _, s := range cluster.Node("c").Status().Spaces {
			if s.Updates != 1 {
				t.Errorf("space %+v, want 1 update after the expired ones are collected", s)
			}
		}
	})
}
