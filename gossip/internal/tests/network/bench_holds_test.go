//go:build long

package network

import (
	"fmt"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// BenchmarkLockHolds reports the longest time for which a call holds one of the node's locks, in a
// map of a million keys. That is real time, so it includes pauses of the thread.
func BenchmarkLockHolds(b *testing.B) {
	const keys = 1_000_000
	ctx := b.Context()
	n := fixture.StartBare(b, memnet.New(memnet.Config{}), "a", flowOff)
	m := new(hostedMap)
	fixture.Must(b, n.Attach("map", m))
	for i := range keys {
		fixture.Must(b, m.Set(ctx, shortKey(i), "value"))
	}

	var meter holdMeter
	m.host.(lockObserver).ObserveLocks(meter.observer(), meter.observer(), meter.observer())
	for _, tt := range []struct {
		name string
		call func() error
	}{
		{"Set", func() error { return m.Set(ctx, shortKey(0), "value") }},
		{"All", func() error {
			m.All()(func(_, _ string) bool { return true })
			return nil
		}},
		{"Watch", func() error {
			m.Watch(ctx, model.WatchConfig{State: true})(func(c model.MapChange[string]) bool { return c.More })
			return nil
		}},
		{"Backup", func() error { return n.Backup(ctx, io.Discard) }},
		{"Attach", func() error {
			if err := n.Detach("map"); err != nil {
				return err
			}
			m = new(hostedMap)
			return n.Attach("map", m)
		}},
	} {
		b.Run(fmt.Sprint("call=", tt.name), func(b *testing.B) {
			meter.take()
			for b.Loop() {
				fixture.Must(b, tt.call())
			}
			b.ReportMetric(float64(meter.take()), "longest-hold-ns")
		})
	}
}

// A lockObserver is the model.Host of a gossip.Node.
type lockObserver interface {
	ObserveLocks(order, write, read func(held bool))
}

// A hostedMap is a map that exposes its host.
type hostedMap struct {
	model.Map[string]
	host model.Host
}

func (m *hostedMap) Bind(h model.Host) error {
	m.host = h
	return m.Map.Bind(h)
}

// A holdMeter records the longest hold of any of several locks.
type holdMeter struct {
	mu      sync.Mutex
	longest time.Duration
}

// observer returns a function that times the holds of one lock.
func (m *holdMeter) observer() func(held bool) {
	var turn sync.Mutex // makes readers take turns, so that a release belongs to the last acquisition
	var start time.Time
	return func(held bool) {
		if held {
			turn.Lock()
			start = time.Now()
			return
		}
		hold := time.Since(start)
		turn.Unlock()

		m.mu.Lock()
		defer m.mu.Unlock()
		m.longest = max(m.longest, hold)
	}
}

// take returns the longest hold that has ended since the last call.
func (m *holdMeter) take() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	longest := m.longest
	m.longest = 0
	return longest
}
