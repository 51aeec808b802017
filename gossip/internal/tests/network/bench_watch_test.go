//go:build long || race

package network

import (
	"context"
	"iter"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A keyedSpace is a handle of any keyed type.
type keyedSpace struct {
	handle model.Handle
	put    func(key string) error
	size   func() int
	watch  func(yield func() bool) // yields once for each key or change
}

func withoutValues[C any](changes iter.Seq[C]) func(func() bool) {
	return func(yield func() bool) { changes(func(C) bool { return yield() }) }
}

func newKeyedSpace(ctx context.Context, kind string) keyedSpace {
	value, cfg := make([]byte, 100), model.WatchConfig{State: true}
	switch kind {
	case "Map":
		m := new(model.Map[[]byte])
		return keyedSpace{m, func(key string) error { return m.Set(ctx, key, value) }, m.Len, withoutValues(m.Watch(ctx, cfg))}
	case "Register":
		m := new(model.Register[[]byte])
		return keyedSpace{m, func(key string) error { return m.Set(ctx, key, value) }, m.Len, withoutValues(m.Watch(ctx, cfg))}
	case "Set":
		m := new(model.Set[string])
		size := func() int { return m.Len("s") }
		return keyedSpace{m, func(key string) error { return m.Add(ctx, "s", key) }, size, withoutValues(m.Watch(ctx, cfg))}
	}
	m := new(model.Counter)
	return keyedSpace{m, func(key string) error { return m.Add(ctx, key, 1) }, m.Len, withoutValues(m.Watch(ctx, cfg))}
}

// BenchmarkWatchedCatchUp is like BenchmarkCatchUp, but takes turns without and with a watch, which must
// yield every key. It reports the median times, and the median ratio within a pair.
func BenchmarkWatchedCatchUp(b *testing.B) {
	for _, kind := range []string{"Map", "Set", "Register", "Counter"} {
		b.Run(kind, func(b *testing.B) {
			seed, s := fixture.ListenBare(b, "seed"), newKeyedSpace(b.Context(), kind)
			fixture.Must(b, seed.Attach("data", s.handle))
			for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(catchUpKeys) {
				fixture.Must(b, s.put(shortKey(i)))
			}
			samples := map[string][]float64{}
			for i := 0; b.Loop(); i += 2 {
				plain := timeCatchUp(b, shortKey(i), seed.Addr(), kind, false).Seconds()
				watched := timeCatchUp(b, shortKey(i+1), seed.Addr(), kind, true).Seconds()
				for unit, v := range map[string]float64{"ms/plain": 1000 * plain, "ms/watched": 1000 * watched, "ratio": watched / plain} {
					samples[unit] = append(samples[unit], v)
				}
			}
			for unit, all := range samples {
				slices.Sort(all)
				b.ReportMetric(all[len(all)/2], unit)
			}
		})
	}
}

// timeCatchUp returns how long a new node takes to fetch the keys of the seed.
func timeCatchUp(b *testing.B, name, seed, kind string, watched bool) time.Duration {
	b.Helper()
	runtime.GC()
	n, err := gossip.Start(b.Context(), gossip.Config{Name: name, Bind: "127.0.0.1:0", Join: []string{seed}})
	fixture.Must(b, err)
	defer func() { fixture.Must(b, n.Leave(b.Context())) }()
	s, start := newKeyedSpace(b.Context(), kind), time.Now()
	fixture.Must(b, n.Attach("data", s.handle))
	if watched {
		seen := 0
		s.watch(func() bool { seen++; return seen < catchUpKeys })
	}
	poll(time.Millisecond, func() bool { return s.size() >= catchUpKeys })
	return time.Since(start)
}
