package tests

import (
	"context"
	"errors"
	"fmt"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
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
			want: []string{"x: → 0", "b: → 1", "b: 1 →", "d: → 1"}},
		{name: "deleted and set again", steps: []string{"a=1", "a a=2", "a a=3 a"},
			want: []string{"x: → 0", "a: → 1", "a: 1 → 2", "a: 2 →"}},
		{name: "prefix", cfg: model.WatchConfig{Prefix: "a", State: true}, before: "b=1 ab=1 a=1",
			steps: []string{"b=2 aa=1 c=1", "ab c", "b"}, want: []string{"a: → 1, ab: → 1", "aa: → 1", "ab: 1 →"}},
		{name: "same value", cfg: model.WatchConfig{State: true}, before: "a=1", steps: []string{"a=1"}, want: []string{"a: → 1", "a: 1 → 1"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var m model.Map[string]
			h := testhost.Attach(&m)
			write := func(steps string) {
				for _, s := range strings.Fields(steps) {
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

func TestUpdate(t *testing.T) {
	t.Parallel()
	var m model.Map[any]
	h := testhost.Attach(&m)
	ctx := t.Context()
	next := func(old any, ok bool) any {
		n, _ := old.(int64)
		if ok != (n > 0) {
			t.Errorf("old value %v, %v", old, ok)
		}
		return n + 1
	}
	for range 3 {
		must(t, m.Update(ctx, "k", next))
	}
	written := len(h.Log)
	if err := m.Update(ctx, "k", func(any, bool) any { return func() {} }); err == nil || !strings.Contains(err.Error(), `"k"`) {
		t.Errorf("Update to a func: %v, want an error that names the key", err)
	}
	if v, ok := m.Get("k"); v != int64(3) || !ok || len(h.Log) != written {
		t.Errorf("Get = %v, %v after %d writes, want 3 after 3", v, ok, len(h.Log))
	}
	_ = m.Delete(ctx, "k")
	must(t, m.Update(ctx, "k", next))
	h.Receive(update("z", 1, clock.TimestampOf(h.HLC.Last().Time())+1000, "k", "\xc1"))
	written = len(h.Log)
	if err := m.Update(ctx, "k", next); !errors.Is(err, model.ErrUndecodable) || len(h.Log) != written {
		t.Errorf("Update of an undecodable value = %v with %d writes, want ErrUndecodable with 0", err, len(h.Log)-written)
	}
	_ = m.Delete(ctx, "k")
	h.Err = errors.New("full")
	if err := m.Update(ctx, "k", func(old any, ok bool) any { return old }); !errors.Is(err, h.Err) {
		t.Errorf("Update: %v, want the host's error", err)
	}
	if err := new(model.Map[any]).Update(ctx, "k", next); !errors.Is(err, model.ErrDetached) {
		t.Errorf("Update: %v, want ErrDetached", err)
	}
}

func TestTrySet(t *testing.T) {
	t.Parallel()
	var m model.Map[int]
	if err := m.TrySet(t.Context(), "k", 1); !errors.Is(err, model.ErrDetached) {
		t.Errorf("TrySet: %v, want ErrDetached", err)
	}
	h := testhost.Attach(&m)
	for _, tt := range []struct {
		set  func(context.Context, string, int) error
		wait bool
	}{{m.TrySet, false}, {m.Set, true}} {
		if err := tt.set(t.Context(), "k", 1); err != nil || h.Waits != tt.wait {
			t.Errorf("error %v, wait %v, want %v", err, h.Waits, tt.wait)
		}
	}
	if !maps.Equal(maps.Collect(m.All()), map[string]int{"k": 1}) {
		t.Error("nothing was set")
	}
}
