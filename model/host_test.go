//go:build long || race

package model_test

import (
	"context"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/driver"
)

// A hostWrapper gives a built-in type a host that only embeds the node's.
type hostWrapper struct {
	model.Handle
	inner model.Host
}

func (w *hostWrapper) Bind(h model.Host) error {
	w.inner = h
	return w.Handle.Bind(struct{ model.Host }{h})
}

func TestWrappedHostHidesFailedMember(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "a", "b")
		var roles [2]model.Presence[string]
		var services [2]model.PresenceMap[string]
		for i, name := range []string{"a", "b"} {
			must(t, c.Node(name).Attach("roles", &hostWrapper{Handle: &roles[i]}))
			must(t, c.Node(name).Attach("services", &hostWrapper{Handle: &services[i]}))
			must(t, roles[i].Set(ctx, "web"), services[i].Set(ctx, "http", ":80"))
		}
		shows := func(want ...string) func() bool {
			return func() bool {
				withRole := slices.Sorted(maps.Keys(maps.Collect(roles[0].All())))
				withService := slices.Sorted(maps.Keys(maps.Collect(services[0].Get("http"))))
				return slices.Equal(withRole, want) && slices.Equal(withService, want)
			}
		}
		gossiptest.Eventually(t, "a shows both nodes", shows("a", "b"))

		c.Partition([]string{"a"}, []string{"b"}) // to a, the same as a crash of b
		gossiptest.Eventually(t, "a hides b", shows("a"))

		c.Heal()
		gossiptest.Eventually(t, "a shows b again", shows("a", "b"))
	})
}

// These types need Self, Next, and Lineage to write.
func TestWrappedHostServesWriters(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := gossiptest.Start(t, "a", "b")
		var counters [2]model.Counter
		var logs [2]model.Log[string]
		var texts [2]model.Text
		for i, name := range []string{"a", "b"} {
			must(t, c.Node(name).Attach("counter", &hostWrapper{Handle: &counters[i]}))
			must(t, c.Node(name).Attach("log", &hostWrapper{Handle: &logs[i]}))
			must(t, c.Node(name).Attach("text", &hostWrapper{Handle: &texts[i]}))
			for range 2 {
				must(t, counters[i].Add(ctx, "k", 1), logs[i].Append(ctx, "x"), texts[i].Insert(ctx, "k", 0, "x"))
			}
		}
		c.Agree()

		sum, events, text := counters[0].Value("k"), joined(&logs[0]), texts[0].Get("k")
		if sum != 4 || events != "xxxx" || text != "xxxx" {
			t.Errorf("counter = %d, log = %q, text = %q; want 4, xxxx, xxxx", sum, events, text)
		}
	})
}

func TestWrappedHostLogsUndecodableValues(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		logger := slog.New(slog.NewTextHandler(&log, nil))
		c := gossiptest.StartWith(t, func(string) gossip.Config { return gossip.Config{Logger: logger} }, "a", "b")
		a, b := c.Node("a"), c.Node("b")
		var numbers model.Map[int]
		var words model.Map[string]
		must(t, a.Attach("m", &hostWrapper{Handle: &numbers}), b.Attach("m", &words))
		must(t, words.Set(ctx, "k", "one"))
		c.Agree()

		numbers.Get("k")
		must(t, a.Close(), b.Close())
		if want := "cannot decode a value"; !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %q:\n%s", want, &log)
		}
	})
}

// A wrapper would hide any method of a node's host that model.Host lacks.
func TestHostHasNoOptionalMethods(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &hostWrapper{Handle: new(model.Map[int])}
		must(t, gossiptest.Start(t, "a").Node("a").Attach("m", w))

		optional := []string{
			"WriteDraft",   // a shortcut around Write
			"ObserveLocks", // a hook for tests and benchmarks
		}
		for method := range reflect.TypeOf(w.inner).Methods() {
			_, isRequired := reflect.TypeFor[model.Host]().MethodByName(method.Name)
			if !isRequired && !slices.Contains(optional, method.Name) {
				t.Errorf("the node's host has the method %s; add it to model.Host", method.Name)
			}
		}
		if got := w.inner.(model.AttachedHost).Attached(); got != w {
			t.Errorf("Attached = %T, want the wrapper", got)
		}
	})
}

// smallHost has only the methods that have no default.
type smallHost struct{ driver.HostDefaults }

func (smallHost) RLock() int          { return 0 }
func (smallHost) RUnlock(int)         {}
func (smallHost) Self() clock.Replica { return clock.Replica{} }
func (smallHost) Next() clock.Version { return 1 }

func (smallHost) Write(context.Context, bool, func(*model.Tx) error) error { return nil }

func (smallHost) Watch(context.Context, model.Watcher) func(func() bool) { return nil }

// A type is a Host only if its defaults hide no method of a host that it embeds.
func TestHostDefaultsCannotHideHost(t *testing.T) {
	t.Parallel()
	type wrapper struct{ model.Host }
	type deepWrapper struct{ wrapper }
	type besideHost struct {
		model.Host
		driver.HostDefaults
	}
	type besideWrapper struct {
		wrapper
		driver.HostDefaults
	}
	type besideDeepWrapper struct {
		deepWrapper
		driver.HostDefaults
	}
	for _, tt := range []struct {
		value any
		want  bool
	}{
		{smallHost{}, true},
		{struct{ smallHost }{}, true},
		{deepWrapper{}, true},
		{besideHost{}, false},
		{besideWrapper{wrapper: wrapper{}}, false},
		{besideDeepWrapper{deepWrapper: deepWrapper{}}, false},
	} {
		if _, got := tt.value.(model.Host); got != tt.want {
			t.Errorf("%T is a Host: %t, want %t", tt.value, got, tt.want)
		}
	}
}
