//go:build long

package group_test

import (
	"fmt"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// BenchmarkGroups measures how long a member takes to join and fetch 100 groups of ten keys, one
// after another. It also reports the live heap that each further copy of a group takes, on both
// nodes together.
func BenchmarkGroups(b *testing.B) {
	b.Run("memory", func(b *testing.B) { benchmarkGroups(b, inMemory) })
	b.Run("stored", func(b *testing.B) { benchmarkGroups(b, stored) })
}

func benchmarkGroups(b *testing.B, cfg group.Config) {
	const groups, keys = 100, 10
	var heap int64
	for b.Loop() {
		b.StopTimer()
		net := memnet.New(memnet.Config{})
		first, stopFirst := openBenchHost(b, net, "first")
		for i := range groups {
			m := syncBenchGroup(b, first, i, cfg)
			for key := range keys {
				fixture.Must(b, m.Set(b.Context(), fmt.Sprint(key), "value"))
			}
		}
		second, stopSecond := openBenchHost(b, net, "second")
		heap -= fixture.LiveHeap()
		b.StartTimer()

		for i := range groups {
			if got := syncBenchGroup(b, second, i, cfg).Len(); got != keys {
				b.Fatalf("group %d has %d keys, want %d", i, got, keys)
			}
		}

		b.StopTimer()
		heap += fixture.LiveHeap()
		stopSecond()
		stopFirst()
		b.StartTimer()
	}
	b.ReportMetric(float64(heap)/float64(b.N*groups), "heap-B/group")
}

func openBenchHost(b *testing.B, net *memnet.Network, name string) (h *group.Host, stop func()) {
	n := fixture.StartBare(b, net, name)
	h, err := group.Open(b.Context(), n.Node, b.TempDir())
	fixture.Must(b, err)
	fixture.Must(b, n.Synced(b.Context()))
	return h, func() {
		fixture.Must(b, n.Crash())
		fixture.Must(b, h.Close())
	}
}

// syncBenchGroup joins group number i, and returns its map once it has the data.
func syncBenchGroup(b *testing.B, h *group.Host, i int, cfg group.Config) *model.Map[string] {
	g, err := h.Join(b.Context(), fmt.Sprint("group-", i), cfg)
	fixture.Must(b, err)
	m := new(model.Map[string])
	fixture.Must(b, g.Attach("s", m))
	fixture.Must(b, g.Synced(b.Context()))
	return m
}
