//go:build long || race

package virtual

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// reloading is a node with the places where a failed reload must show.
type reloading struct {
	node     *fixture.Node
	registry *prometheus.Registry
	log      fixture.Log
}

func startReloading(t *testing.T, sources map[string]func() error) *reloading {
	t.Helper()
	r := &reloading{registry: prometheus.NewRegistry()}
	r.node = fixture.StartAlone(t, "amy", fixture.Metrics(r.registry), r.log.Use, func(c *gossip.Config) { c.Reload = sources })
	return r
}

func (r *reloading) wantLogged(t *testing.T, text string, times int) {
	t.Helper()
	synctest.Wait()
	if got := strings.Count(r.log.String(), text); got != times {
		t.Errorf("%q was logged %d times, want %d:\n%s", text, got, times, &r.log)
	}
}

// wantFailed checks that the status and the metric name exactly these sources.
func (r *reloading) wantFailed(t *testing.T, want ...string) {
	t.Helper()
	var status, metric []string
	for _, f := range r.node.Status().FailedReloads {
		status = append(status, f.Source)
	}
	families, err := r.registry.Gather()
	fixture.Must(t, err)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			if f.GetName() == "scuttlebutt_reload_failed" && m.GetGauge().GetValue() == 1 {
				metric = append(metric, m.GetLabel()[1].GetValue())
			}
		}
	}
	if !slices.Equal(status, want) || !slices.Equal(metric, want) {
		t.Errorf("failed reloads: %q in the status and %q in the metric, want %q", status, metric, want)
	}
}

func TestReloadFailureIsVisible(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		var result atomic.Pointer[error]
		result.Store(new(error))
		r := startReloading(t, map[string]func() error{
			"access": func() error { return *result.Load() },
			"good":   func() error { return nil },
		})
		r.wantFailed(t)

		result.Store(new(errors.New("first cause")))
		time.Sleep(time.Minute)
		r.wantFailed(t, "access")
		r.wantLogged(t, "first cause", 1)

		second := errors.New("second cause")
		result.Store(&second)
		if err := r.node.Reload(t.Context()); !errors.Is(err, second) || !strings.Contains(err.Error(), "access") {
			t.Errorf("Reload: %v, want the source and %v", err, second)
		}
		if got := r.node.Status().FailedReloads; len(got) != 1 || got[0].String() != "access: second cause" {
			t.Errorf("FailedReloads: %v, want the second cause", got)
		}
		r.wantLogged(t, "second cause", 1)

		result.Store(new(error))
		if err := r.node.Reload(t.Context()); err != nil {
			t.Errorf("Reload after the repair: %v", err)
		}
		r.wantFailed(t)
		r.wantLogged(t, "reloaded after a failure", 1)

		r.node.Close()
		if err := r.node.Reload(t.Context()); !errors.Is(err, gossip.ErrClosed) {
			t.Errorf("Reload after Close: %v, want ErrClosed", err)
		}
	})
}

func TestReloadThatHangs(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		defer close(release)
		var stuck, good atomic.Int64
		r := startReloading(t, map[string]func() error{
			"stuck": func() error { stuck.Add(1); <-release; return nil },
			"good":  func() error { good.Add(1); return nil },
		})
		time.Sleep(time.Minute)
		r.wantFailed(t, "stuck")
		if stuck.Load() != 1 || good.Load() < 20 {
			t.Errorf("%d calls of the function that hangs and %d of the other, want 1 and at least 20", stuck.Load(), good.Load())
		}
		if err := r.node.Reload(t.Context()); err == nil || !strings.Contains(err.Error(), "stuck: still not finished") {
			t.Errorf("Reload: %v, want a timeout", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := r.node.Reload(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Reload with a deadline: %v, want DeadlineExceeded", err)
		}
		if err := r.node.Close(); err != nil {
			t.Errorf("Close: %v", err)
		}
	})
}

func TestReloadConfig(t *testing.T) {
	t.Parallel()
	ok := func() error { return nil }
	for name, reload := range map[string]func() error{"": ok, "\xff": ok, "nil": nil} {
		err := gossip.Config{Name: "amy", Reload: map[string]func() error{name: reload}}.Validate()
		if err == nil || !strings.Contains(err.Error(), "Config.Reload") {
			t.Errorf("source %q: %v, want an error for Config.Reload", name, err)
		}
	}
}
