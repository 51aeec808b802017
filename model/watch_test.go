//go:build long || race

package model_test

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
)

// formatChange formats c as "k: old → new", with a trailing comma if c.More is set.
func formatChange[V any](c model.MapChange[V]) string {
	s := c.Key + ":"
	if c.Existed {
		s += fmt.Sprintf(" %v", c.Old)
	}
	s += " →"
	if !c.Deleted {
		s += fmt.Sprintf(" %v", c.Value)
	}
	if c.More {
		s += ","
	}
	return s
}

// Each step runs in the loop body, after all earlier changes have been reported.
func TestWatchTimeline(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name   string
		cfg    model.WatchConfig
		before string
		steps  []string // writes: "k=v" sets, "k" deletes
		want   []string
	}{
		{name: "state in order, then changes", cfg: model.WatchConfig{State: true}, before: "b=1 a=1 c=1 c",
			steps: []string{"a=2", "b", "c=2"},
			want:  []string{"a: → 1, b: → 1", "a: 1 → 2", "b: 1 →", "c: → 2"}},
		{name: "no state", before: "a=1 b=1", steps: []string{"a=2", "a", "a=3"},
			want: []string{"x: → 0", "a: 1 → 2", "a: 2 →", "a: → 3"}},
		{name: "latest change per key, in order", steps: []string{"a=1 b=1 a=2 c=1", "a=3 c b=2 c=2 a=4"},
			want: []string{"x: → 0", "b: → 1, a: → 2, c: → 1", "b: 1 → 2, c: 1 → 2, a: 2 → 4"}},
		{name: "set and deleted before being reported", steps: []string{"a=1 b=1 a", "b=2 b", "c=1 c", "d=1"},
			want: []string{"x: → 0", "b: → 1, a: → 1, a: 1 →", "b: 1 →", "c: → 1, c: 1 →", "d: → 1"}},
		{name: "deleted and set again", steps: []string{"a=1", "a a=2", "a a=3 a"},
			want: []string{"x: → 0", "a: → 1", "a: 1 → 2", "a: 2 →"}},
		{name: "changed back", steps: []string{"a=1", "a=2 a=1", "a a=1", "a=1 a=1"},
			want: []string{"x: → 0", "a: → 1", "a: 1 → 2, a: 2 → 1", "a: 1 →, a: → 1", "a: 1 → 1"}},
		{name: "prefix", cfg: model.WatchConfig{Prefix: "a", State: true}, before: "b=1 ab=1 a=1",
			steps: []string{"b=2 aa=1 c=1", "ab c", "b"}, want: []string{"a: → 1, ab: → 1", "aa: → 1", "ab: 1 →"}},
		{name: "same value", cfg: model.WatchConfig{State: true}, before: "a=1", steps: []string{"a=1"}, want: []string{"a: → 1", "a: 1 → 1"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var m model.Map[string]
			h := testhost.Attach(&m)
			write := func(steps string) {
				for s := range strings.FieldsSeq(steps) {
					if key, value, ok := strings.Cut(s, "="); ok {
						_ = m.Set(t.Context(), key, value)
					} else {
						_ = m.Delete(t.Context(), key)
					}
				}
			}
			write(tt.before)
			if !tt.cfg.State { // the test host ends a watch that has no changes
				h.OnWatch = func() { write("x=0") }
			}
			var got, batch []string
			steps := tt.steps
			for c := range m.Watch(t.Context(), tt.cfg) {
				batch = append(batch, formatChange(c))
				if c.More {
					continue
				}
				got, batch = append(got, strings.Join(batch, " ")), nil
				for idle := h.Watches[0].Len(); len(steps) > 0 && h.Watches[0].Len() == idle; {
					write(steps[0])
					steps = steps[1:]
				}
			}
			if !slices.Equal(got, tt.want) || len(batch) > 0 || len(h.Watches) > 0 {
				t.Errorf("got %q and %q, want %q; %d watches left", got, batch, tt.want, len(h.Watches))
			}
		})
	}
}

func TestWatchReportsWriterAndTime(t *testing.T) {
	t.Parallel()
	var m model.Map[string]
	h := testhost.Attach(&m)
	set, del := update("b", 7, 10, "k", "v"), update("c", 3, 20, "k", "")
	h.Receive(set)
	for c := range m.Watch(t.Context(), model.WatchConfig{State: true}) {
		want := set
		if c.Deleted {
			want = del
		}
		if c.Replica != want.Replica || c.Time != want.Time || c.Deleted != want.IsTombstone() {
			t.Errorf("%+v, want replica and time of %+v", c, want)
		}
		if !c.Deleted {
			h.Receive(del)
		}
	}
}

// An update removed by a repair is reported as a delete with no writer.
func TestWatchReportsRepairs(t *testing.T) {
	t.Parallel()
	var m model.Map[string]
	h := testhost.Attach(&m)
	first, second := update("b", 1, 10, "k", "1"), update("b", 2, 20, "k", "2")
	h.Receive(first)
	var got []string
	for c := range m.Watch(t.Context(), model.WatchConfig{State: true}) {
		got = append(got, formatChange(c))
		switch len(got) {
		case 1:
			h.Discard(first)
		case 2:
			if c.Replica != (clock.Replica{}) || c.Time != 0 {
				t.Errorf("change for a repair = %+v, want zero Replica and Time", c)
			}
			h.Receive(second)
			h.Discard(second) // never reported
			h.Receive(first)
		case 3:
			h.Discard(first)
			h.Receive(second)
		}
	}
	if want := []string{"k: → 1", "k: 1 →", "k: → 1", "k: 1 → 2"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A watch treats an undecodable value as absent.
func TestWatchUndecodable(t *testing.T) {
	t.Parallel()
	var m model.Map[int]
	h := testhost.Attach(&m)
	good := string([]byte{7}) // msgpack
	receive := func(version clock.Version, key, value string) {
		h.Receive(update("b", version, clock.Timestamp(version), key, value))
	}
	receive(1, "a", good)
	receive(2, "b", "bad")
	receive(3, "c", "bad")
	var got []string
	for c := range m.Watch(t.Context(), model.WatchConfig{State: true}) {
		got = append(got, formatChange(c))
		switch len(got) {
		case 1:
			receive(4, "b", good)
			receive(5, "a", "bad")
			receive(6, "c", "")
		case 3:
			receive(7, "a", "")
			receive(8, "a", good)
		}
	}
	if want := []string{"a: → 7", "b: → 7,", "a: 7 →", "a: → 7"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestWatchEnds(t *testing.T) {
	t.Parallel()
	var m model.Map[string]
	for range m.Watch(t.Context(), model.WatchConfig{State: true}) {
		t.Error("a detached map has changes")
	}
	h := testhost.Attach(&m)
	for i := range 10 {
		_ = m.Set(t.Context(), fmt.Sprint(i), "v")
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	n := 0
	for range m.Watch(ctx, model.WatchConfig{State: true}) {
		if n++; n == 3 {
			cancel()
		}
	}
	if n != 3 {
		t.Errorf("got %d changes, want 3: none after the context is canceled", n)
	}
	for range m.Watch(t.Context(), model.WatchConfig{State: true}) {
		break
	}
	if len(h.Watches) != 0 {
		t.Errorf("%d watches are left", len(h.Watches))
	}
}

// A watch reports an expiry once, and only for a value that it has reported.
func TestWatchExpiry(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	var m model.Map[string]
	h := testhost.Attach(&m)
	ttl := func(key string, ms int) {
		_ = m.SetTTL(ctx, key, "ttl", time.Duration(ms)*time.Millisecond)
	}
	ttl("a", 10)
	ttl("gone", 5)
	h.Expire(7)
	steps := []func(){
		func() { h.Expire(20) },
		func() { ttl("b", 100); h.Expire(200); ttl("c", 300) }, // b expires before it is reported
		func() { _ = m.Set(ctx, "c", "stays"); h.Expire(500) },
		func() { ttl("a", 600); ttl("d", 600) },
		func() { h.Expire(700); _ = m.Set(ctx, "a", "new") },
	}
	var got []string
	for c := range m.Watch(ctx, model.WatchConfig{State: true}) {
		got = append(got, formatChange(c))
		if c.Deleted && c.Time != 0 {
			t.Errorf("expiry of %s has time %v, want 0", c.Key, c.Time)
		}
		for !c.More && len(steps) > 0 {
			steps[0]()
			steps = steps[1:]
			break
		}
	}
	want := []string{"a: → ttl", "a: ttl →", "b: → ttl,", "b: ttl →,", "c: → ttl", "c: ttl → stays", "a: → ttl,", "d: → ttl", "d: ttl →,", "a: ttl → new"}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got\n%q\nwant\n%q", got, want)
	}
}

// A watch reads a large initial state page by page, while keys before and after its position are
// written. Each batch must still end in a state that the map had, and Old must be the value last
// reported.
func TestWatchLargeState(t *testing.T) {
	t.Parallel()
	const prefix, keys = "k1", 3000
	hash := func(key, value string) uint64 { return xxh3.HashString(key + "=" + value) }
	for seed := range uint64(4) {
		rng := rand.New(rand.NewPCG(seed, 1))
		var m model.Map[string]
		h := testhost.Attach(&m)
		var now uint64                     // combined hash of the entries with the prefix
		states := map[uint64]bool{0: true} // every value that now has had
		write := func(n int) {
			for range n {
				key, value := fmt.Sprint("k", rng.IntN(keys)), fmt.Sprint(rng.Int64())
				old, was := m.Get(key)
				is := rng.IntN(3) > 0
				if is {
					_ = m.Set(t.Context(), key, value)
				} else {
					_ = m.Delete(t.Context(), key)
				}
				if !strings.HasPrefix(key, prefix) {
					continue
				}
				if was {
					now ^= hash(key, old)
				}
				if is {
					now ^= hash(key, value)
				}
				states[now] = true
			}
		}
		write(2 * keys)
		shown := map[string]string{}
		var sum uint64 // combined hash of the reported entries
		changes, batches := 0, 0
		for c := range m.Watch(t.Context(), model.WatchConfig{State: true, Prefix: prefix}) {
			old, was := shown[c.Key]
			if was != c.Existed || old != c.Old {
				t.Fatalf("seed %d: got %+v, want Old %q and Existed %v", seed, c, old, was)
			}
			if was {
				sum ^= hash(c.Key, old)
			}
			if delete(shown, c.Key); !c.Deleted {
				shown[c.Key] = c.Value
				sum ^= hash(c.Key, c.Value)
			}
			if !c.More {
				if batches++; !states[sum] {
					t.Fatalf("seed %d: after %d changes, the watch reports a state that the map never had", seed, changes)
				}
			}
			if changes++; changes < keys {
				write(rng.IntN(4))
			}
			if n := h.Watches[0].Len(); n > 2*keys {
				t.Fatalf("seed %d: the watch keeps %d entries of %d keys", seed, n, keys)
			}
		}
		if want := maps.Collect(m.Prefix(prefix)); !maps.Equal(shown, want) || batches < 3 {
			t.Errorf("seed %d: the watch ends with %d keys, want %d; got %d batches, want at least 3", seed, len(shown), len(want), batches)
		}
	}
}

// watchNames returns the name of each change, or "end" for the StateEnd marker. It calls each after
// every change.
func watchNames[C any](changes iter.Seq[C], name func(C) (name string, end bool), each func()) (shown []string) {
	for c := range changes {
		name, end := name(c)
		if end {
			name = fmt.Sprintf("end%s", name) // the marker's name must be empty
		}
		shown = append(shown, name)
		each()
	}
	return shown
}

// The StateEnd marker is sent if and only if it is requested, even if the initial state is empty.
func TestStateEnd(t *testing.T) {
	t.Parallel()
	type watched struct {
		handle model.Handle
		write  func(context.Context, string) error
		watch  func(context.Context, model.WatchConfig, func()) []string
	}
	for name, open := range map[string]func() watched{
		"map": func() watched {
			var m model.Map[string]
			return watched{&m, func(ctx context.Context, k string) error { return m.Set(ctx, k, "v") },
				func(ctx context.Context, cfg model.WatchConfig, each func()) []string {
					return watchNames(m.Watch(ctx, cfg), func(c model.MapChange[string]) (string, bool) { return c.Key, c.StateEnd }, each)
				}}
		},
		"set": func() watched {
			var m model.Set[string]
			return watched{&m, func(ctx context.Context, k string) error { return m.Add(ctx, k, "v") },
				func(ctx context.Context, cfg model.WatchConfig, each func()) []string {
					return watchNames(m.Watch(ctx, cfg), func(c model.SetChange[string]) (string, bool) { return c.Set, c.StateEnd }, each)
				}}
		},
		"register": func() watched {
			var m model.Register[string]
			return watched{&m, func(ctx context.Context, k string) error { return m.Set(ctx, k, "v") },
				func(ctx context.Context, cfg model.WatchConfig, each func()) []string {
					return watchNames(m.Watch(ctx, cfg), func(c model.RegisterChange[string]) (string, bool) { return c.Name, c.StateEnd }, each)
				}}
		},
		"counter": func() watched {
			var m model.Counter
			return watched{&m, func(ctx context.Context, k string) error { return m.Add(ctx, k, 1) },
				func(ctx context.Context, cfg model.WatchConfig, each func()) []string {
					return watchNames(m.Watch(ctx, cfg), func(c model.CounterChange) (string, bool) { return c.Name, c.StateEnd }, each)
				}}
		},
	} {
		for _, tt := range []struct {
			cfg  model.WatchConfig
			had  []string
			want []string
		}{
			{model.WatchConfig{State: true, StateEnd: true}, nil, []string{"end", "new"}},
			{model.WatchConfig{State: true, StateEnd: true}, []string{"a", "b"}, []string{"a", "b", "end", "new"}},
			{model.WatchConfig{State: true, StateEnd: true, Prefix: "n"}, []string{"a"}, []string{"end", "new"}},
			{model.WatchConfig{State: true}, []string{"a", "b"}, []string{"a", "b", "new"}},
		} {
			w := open()
			testhost.Attach(w.handle)
			for _, key := range tt.had {
				if err := w.write(t.Context(), key); err != nil {
					t.Fatal(err)
				}
			}
			left := len(tt.want) - 1 // changes before the write of "new"
			got := w.watch(t.Context(), tt.cfg, func() {
				if left--; left == 0 {
					if err := w.write(t.Context(), "new"); err != nil {
						t.Error(err)
					}
				}
			})
			if !slices.Equal(got, tt.want) {
				t.Errorf("%s with keys %q and %+v: got %q, want %q", name, tt.had, tt.cfg, got, tt.want)
			}
		}
	}
}

// The initial state of a Presence consists of the present nodes.
func TestPresenceStateEnd(t *testing.T) {
	t.Parallel()
	var m model.Presence[string]
	h := attachMember(&m)
	h.Receive(presenceUpdate("b", 1, 1, "x"))
	for prefix, want := range map[string][]string{"": {"b", "end"}, "c": {"end"}} {
		cfg := model.WatchConfig{State: true, StateEnd: true, Prefix: prefix}
		got := watchNames(m.Watch(t.Context(), cfg), func(c model.PresenceChange[string]) (string, bool) { return c.Node, c.StateEnd }, func() {})
		if !slices.Equal(got, want) {
			t.Errorf("prefix %q: got %q, want %q", prefix, got, want)
		}
	}
}
