//go:build long && !race

package virtual

import (
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// These tests limit the allocations of catch-ups, live writes, and calls of the data types. The
// limits are for 64-bit systems; 32-bit systems need less. An update with one of these keys and
// values takes 144 bytes when packed. The race detector adds allocations of its own, so the tests
// are not built with it.

const countedKeys = 10_000

var countedValue = strings.Repeat("v", 100)

// newCountedKeys returns keys of 20 bytes.
func newCountedKeys() []string {
	keys := make([]string, countedKeys)
	for i := range keys {
		keys[i] = fmt.Sprintf("%020d", i)
	}
	return keys
}

// A cost is the number of allocations and of allocated bytes per operation.
type cost struct{ allocs, bytes float64 }

// checkCost fails the test if f, which performs ops operations, costs the whole process more than limit.
func checkCost(t *testing.T, what string, ops int, limit cost, f func()) {
	t.Helper()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	got := cost{float64(after.Mallocs-before.Mallocs) / float64(ops), float64(after.TotalAlloc-before.TotalAlloc) / float64(ops)}
	if t.Logf("%s: %+v", what, got); got.allocs > limit.allocs || got.bytes > limit.bytes {
		t.Errorf("%s costs %+v, want at most %+v", what, got, limit)
	}
}

// countAlone runs f in virtual time, in a process of its own.
func countAlone(t *testing.T, f func(t *testing.T, keys []string)) {
	t.Parallel()
	testutil.Subprocess(t, func(t *testing.T) {
		bubble.Test(t, func(t *testing.T) { f(t, newCountedKeys()) })
	})
}

// startNoThreads is for tests with a limit of only a few kilobytes in total. With an idle processor,
// the runtime can start a thread whenever it reads the statistics, and a thread allocates over 5 KiB.
// The setting lasts until the process of countAlone ends.
func startNoThreads() { runtime.GOMAXPROCS(1) }

func setCounted(t *testing.T, n *fixture.Node, keys []string) {
	ctx := t.Context()
	for _, key := range keys {
		fixture.Must(t, n.Map.Set(ctx, key, countedValue))
	}
}

func TestCountsOfMap(t *testing.T) {
	countAlone(t, func(t *testing.T, keys []string) {
		startNoThreads()
		n := fixture.StartAlone(t, "a")
		before := fixture.LiveHeap()
		checkCost(t, "an insert", len(keys), cost{1.05, 230}, func() { setCounted(t, n, keys) })
		const maxOverhead = 90
		overhead := (fixture.LiveHeap()-before)/countedKeys - int64(len(keys[0])+len(countedValue))
		if t.Logf("overhead: %d", overhead); overhead > maxOverhead {
			t.Errorf("a key retains %d bytes besides its key and value, want at most %d", overhead, maxOverhead)
		}
		checkCost(t, "an overwrite", len(keys), cost{1.05, 190}, func() { setCounted(t, n, keys) })
		checkCost(t, "a read", len(keys), cost{0.01, 1}, func() {
			for _, key := range keys {
				if v, _ := n.Map.Get(key); v != countedValue {
					t.Fatalf("Get(%s) = %q, want %q", key, v, countedValue)
				}
			}
		})
		fixture.Must(t, n.Detach("s"))
		var m model.Map[string]
		checkCost(t, "attaching a key", len(keys), cost{0.05, 70}, func() { fixture.Must(t, n.Attach("s", &m)) })
		if m.Len() != len(keys) {
			t.Errorf("Len after Attach = %d, want %d", m.Len(), len(keys))
		}
	})
}

func TestCountsOfCatchUp(t *testing.T) {
	countAlone(t, func(t *testing.T, keys []string) {
		net := memnet.New(memnet.Config{})
		setCounted(t, fixture.Start(t, net, "a"), keys)
		checkCost(t, "fetching a key", len(keys), cost{1.25, 720}, func() {
			fixture.Eventually(t, time.Minute, "all keys", fixture.HaveLen(len(keys), fixture.Start(t, net, "b")))
		})
	})
}

func TestCountsOfLiveWrites(t *testing.T) {
	countAlone(t, func(t *testing.T, keys []string) {
		net := memnet.New(memnet.Config{})
		var nodes []*fixture.Node
		for _, name := range nodeNames(8) {
			nodes = append(nodes, fixture.Start(t, net, name))
		}
		fixture.Eventually(t, time.Minute, "links", fixture.All(nodes, func(n *fixture.Node) bool { return n.Status().Links == len(nodes)-1 }))
		write := func(keys []string) {
			for i := range keys {
				setCounted(t, nodes[i%len(nodes)], keys[i:i+1])
				time.Sleep(time.Second / 4000)
			}
			time.Sleep(100 * time.Millisecond)
			synctest.Wait()
		}
		const writes = 400
		write(keys[:writes])
		checkCost(t, "a write to 8 nodes", writes, cost{72, 9800}, func() { write(keys[writes : 2*writes]) })
		if !fixture.HaveLen(2*writes, nodes...)() {
			t.Error("some writes did not arrive")
		}
	})
}

func TestCountsOfStructs(t *testing.T) {
	type server struct {
		Seq        int
		Name, Zone string
		Healthy    bool
		Since      time.Time
		Token      []byte
	}
	countAlone(t, func(t *testing.T, keys []string) {
		var m model.Map[server]
		fixture.Must(t, fixture.StartAlone(t, "a").Attach("servers", &m))
		ctx, token := t.Context(), make([]byte, 16)
		checkCost(t, "inserting a struct", len(keys), cost{2.1, 450}, func() {
			for i, key := range keys {
				fixture.Must(t, m.Set(ctx, key, server{i, key, "east", true, time.Unix(1, 0), token}))
			}
		})
	})
}

func TestCountsOfEdits(t *testing.T) {
	countAlone(t, func(t *testing.T, keys []string) {
		startNoThreads()
		n := fixture.StartAlone(t, "a")
		edit := func(keys []string, value string) error {
			return n.Map.Edit(t.Context(), func(e *model.MapEdit[string]) error {
				for _, key := range keys {
					fixture.Must(t, e.Set(key, value))
				}
				return nil
			})
		}
		checkCost(t, "a key in a large edit", len(keys), cost{1.1, 600}, func() {
			for some := range slices.Chunk(keys, 1000) {
				fixture.Must(t, edit(some, countedValue))
			}
		})
		before := fixture.LiveHeap()
		if err := edit(keys, "other"); !errors.Is(err, gossip.ErrTooLarge) {
			t.Fatalf("an edit of %d keys returns %v, want %v", len(keys), err, gossip.ErrTooLarge)
		}
		if kept := fixture.LiveHeap() - before; kept > 32<<10 {
			t.Errorf("a huge edit leaves %d bytes in use, want almost none", kept)
		}
		checkCost(t, "a small edit after a large one", 1, cost{20, 8 << 10}, func() { fixture.Must(t, edit(keys[:1], "other")) })
	})
}

func TestCountsOfStart(t *testing.T) {
	countAlone(t, func(t *testing.T, keys []string) {
		dir := t.TempDir()
		onDisk := func(c *gossip.Config) { c.Dir, c.Sync = dir, gossip.SyncNever }
		n := fixture.StartAlone(t, "a", onDisk)
		setCounted(t, n, keys)
		fixture.Must(t, n.Close())
		before := fixture.LiveHeap()
		// The bytes depend on the size of the log file, and on how the writes were grouped.
		checkCost(t, "loading a logged write", len(keys), cost{1.5, math.Inf(1)}, func() { n = fixture.StartAlone(t, "a", onDisk) })
		kept := (fixture.LiveHeap() - before) / countedKeys
		if t.Logf("kept: %d", kept); kept > 400 || n.Map.Len() != len(keys) {
			t.Errorf("after loading, %d keys take %d bytes each; want %d keys with at most 400", n.Map.Len(), kept, len(keys))
		}
	})
}
