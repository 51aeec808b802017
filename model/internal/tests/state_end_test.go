package tests

import (
	"context"
	"fmt"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
	"iter"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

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
