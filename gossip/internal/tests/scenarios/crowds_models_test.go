//go:build long || race

package scenarios

import (
	"context"
	"fmt"
	"iter"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// modelKey returns the i-th of a series of distinct keys, which are not in order.
func modelKey(i int) string { return fmt.Sprintf("%08x", uint32(i)*2654435761) }

// A modelRead is a read of a data type. It returns the number of items that it found.
type modelRead struct {
	name  string
	whole bool // it finds every item; otherwise it finds one
	read  func() int
}

// A modelOpener attaches a new model to the space "m". It returns a function that adds an item, and
// the reads to test.
type modelOpener func(t *testing.T, n *gossip.Node) (add func(key string) error, reads []modelRead)

// TestFirstReadsShareWork checks that a crowd of first readers does the work of a first read once.
// Each further reader may cost only as much as a later read, which is little unless it reads all.
func TestFirstReadsShareWork(t *testing.T) {
	checkFirstReads(t, map[string]modelOpener{"Map": modelMap})
}

func checkFirstReads(t *testing.T, models map[string]modelOpener) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(8))
	items := fixture.Size(6_000, 100_000)
	callers := fixture.Size(8, 200)
	const (
		maxWaitBytes  = 8 << 10
		maxSmallBytes = 32 << 10
	)

	for name, open := range models {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				n := fixture.StartAlone(t, "a").Node
				add, reads := open(t, n)
				for i := range items {
					fixture.Must(t, add(modelKey(i)))
				}

				// A new model gets its items as it would from a disk, and has not sorted them.
				reload := func() []modelRead {
					fixture.Must(t, n.Detach("m"))
					_, reads := open(t, n)
					return reads
				}
				for i := range reads {
					r := reload()[i]
					first := readerBytes(t, r, 1, items)
					later := readerBytes(t, r, 1, items)
					crowd := readerBytes(t, reload()[i], callers, items)
					t.Logf("%s: first %d bytes, later %d, %d at once %d", r.name, first, later, callers, crowd)

					limit := (first+(callers-1)*later)*11/10 + callers*maxWaitBytes
					if crowd > limit {
						t.Errorf("%s: %d first readers allocated %d bytes, want at most %d", r.name, callers, crowd, limit)
					}
					if !r.whole && later > maxSmallBytes {
						t.Errorf("%s: reading one item allocated %d bytes, want at most %d", r.name, later, maxSmallBytes)
					}
				}
			})
		})
	}
}

// readerBytes returns the number of bytes that concurrent calls of r allocate.
func readerBytes(t *testing.T, r modelRead, callers, items int) int {
	want := 1
	if r.whole {
		want = items
	}

	start := make(chan struct{})
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() {
			<-start
			if got := r.read(); got != want {
				t.Errorf("%s found %d items, want %d", r.name, got, want)
			}
		})
	}
	synctest.Wait() // the node's own work must not be counted

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	close(start)
	wg.Wait()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

func readerCount[T any](items iter.Seq[T]) (n int) {
	for range items {
		n++
	}
	return n
}

func readerCount2[K, V any](items iter.Seq2[K, V]) (n int) {
	for range items {
		n++
	}
	return n
}

// modelWatches returns reads of a watch's initial state, for one key and for all.
func modelWatches[C any](t *testing.T, watch func(context.Context, model.WatchConfig) iter.Seq[C], isEnd func(C) bool) []modelRead {
	count := func(prefix string) (n int) {
		for c := range watch(t.Context(), model.WatchConfig{Prefix: prefix, State: true, StateEnd: true}) {
			if isEnd(c) {
				break
			}
			n++
		}
		return n
	}
	return []modelRead{
		{"Watch of a prefix", false, func() int { return count(modelKey(1)) }},
		{"Watch", true, func() int { return count("") }},
	}
}

func modelMap(t *testing.T, n *gossip.Node) (func(string) error, []modelRead) {
	var m model.Map[int]
	fixture.Must(t, n.Attach("m", &m))
	add := func(key string) error { return m.Set(t.Context(), key, 1) }
	watches := modelWatches(t, m.Watch, func(c model.MapChange[int]) bool { return c.StateEnd })
	return add, append(watches, []modelRead{
		{"GetAll", false, func() int { return len(m.GetAll(modelKey(1))) }},
		{"Prefix", false, func() int { return readerCount2(m.Prefix(modelKey(1))) }},
		{"From", false, func() int { return readerCount2(m.From(modelKey(1), "")) }},
		{"All", true, func() int { return readerCount2(m.All()) }},
	}...)
}
