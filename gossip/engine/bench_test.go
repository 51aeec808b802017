//go:build long

package engine_test

import (
	"fmt"
	"math/rand"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// BenchmarkPipeline transfers 100,000 updates to an empty engine on one core: it builds, encodes,
// decodes, and applies the delta. Like a node, it reuses buffers.
func BenchmarkPipeline(b *testing.B) {
	const n = 100_000
	codec := wire.New("bench")
	now := startTime
	from := newBareEngine(b, "from", codec)
	from.fill(b, now, n)
	now = now.Add(time.Minute)
	bytes := 0
	var encoded []byte
	decoder := codec.Decoder()
	b.ReportAllocs()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for b.Loop() {
		to := newBareEngine(b, "to", codec)
		to.SetPeer(now, "from", engine.PeerAlive)
		from.SetPeer(now, "to", engine.PeerRemoved)
		now = now.Add(10 * time.Second)
		queue := to.Tick(now).Send
		for len(queue) > 0 {
			env := queue[0]
			queue = queue[1:]
			encoded = codec.Append(encoded[:0], env.Message)
			bytes += len(encoded)
			m, err := decoder.Decode(encoded)
			if err != nil {
				b.Fatal(err)
			}
			dst := from
			if env.To == "to" {
				dst = to
			}
			out, err := dst.Step(now, m)
			if err != nil {
				b.Fatal(err)
			}
			queue = append(queue, out.Send...)
		}
		if got := to.m.Len(); got != n {
			b.Fatalf("%d keys, want %d", got, n)
		}
	}
	runtime.ReadMemStats(&after)
	updates := float64(b.N) * n
	b.ReportMetric(updates/b.Elapsed().Seconds(), "updates/s")
	b.ReportMetric(float64(bytes)/updates, "wire-B/update")
	b.ReportMetric(float64(after.Mallocs-before.Mallocs)/updates, "allocs/update")
}

// BenchmarkWrite measures a local write of a new key.
func BenchmarkWrite(b *testing.B) {
	e := newBareEngine(b, "n", wire.New("bench"))
	b.ReportAllocs()
	now := startTime
	value := make([]byte, 100)
	i := 0
	for b.Loop() {
		d := model.Draft{Key: fmt.Appendf(nil, "key-%016d", i), Value: value}
		if _, err := e.Write(now, "map", []model.Draft{d}); err != nil {
			b.Fatal(err)
		}
		i++
	}
}

// BenchmarkHeapPerKey measures the memory overhead per key, excluding the key and value, with a
// million keys.
func BenchmarkHeapPerKey(b *testing.B) {
	const n = 1_000_000
	for b.Loop() {
		var before, after runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&before)
		e := newBareEngine(b, "n", wire.New("bench"))
		e.fill(b, startTime, n)
		runtime.GC()
		runtime.ReadMemStats(&after)
		b.ReportMetric(float64(after.HeapAlloc-before.HeapAlloc)/n-120, "heap-B/key")
		runtime.KeepAlive(e)
	}
}

// BenchmarkCollect collects a million tombstones. ms/call is the duration of one call, which blocks
// readers. ns/tombstone excludes the pauses between calls.
func BenchmarkCollect(b *testing.B) {
	const n = 1_000_000
	now := startTime
	var calls int
	var took, longest time.Duration
	for b.Loop() {
		b.StopTimer()
		e := newBareEngine(b, "n", wire.New("bench"))
		for i := range n {
			d := model.Draft{Key: fmt.Appendf(nil, "key-%016d", i), Kind: model.Tombstone}
			if _, err := e.Write(now.Add(time.Duration(i)*10*time.Microsecond), "map", []model.Draft{d}); err != nil {
				b.Fatal(err)
			}
		}
		b.StartTimer()
		for more := true; more; calls++ {
			begin := time.Now()
			more = e.CollectSome(^clock.Timestamp(0))
			d := time.Since(begin)
			took, longest = took+d, max(longest, d)
		}
		if left := e.Spaces()[0].Tombstones; left > 0 {
			b.Fatalf("%d tombstones are left", left)
		}
	}
	b.ReportMetric(float64(took.Nanoseconds())/float64(b.N)/n, "ns/tombstone")
	b.ReportMetric(took.Seconds()*1e3/float64(calls), "ms/call")
	b.ReportMetric(longest.Seconds()*1e3, "ms/longest-call")
}

// BenchmarkScrub measures the scrub that runs in each exchange that finds equal vectors.
func BenchmarkScrub(b *testing.B) {
	for _, n := range []int{100, 1000, 10_000, 100_000, 1_000_000} {
		b.Run(fmt.Sprint("keys=", n), func(b *testing.B) {
			e := newBareEngine(b, "n", wire.New("bench"))
			e.fill(b, startTime, n)
			b.ReportAllocs()
			for b.Loop() {
				e.Scrub()
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*min(n, engine.MaxScrubUpdates)), "ns/update")
			if e.Stats().Damaged > 0 {
				b.Fatal("Scrub found damage in an intact store")
			}
		})
	}
}

// BenchmarkRepair drops one of many updates on one of two nodes, which then detect and repair the
// loss. It reports the bytes sent and the longest engine call, which is how long readers and
// writers are blocked.
func BenchmarkRepair(b *testing.B) {
	for _, n := range []int{100_000, 1_000_000} {
		b.Run(fmt.Sprint("updates=", n), func(b *testing.B) {
			c := newEnginePair(b)
			c.nodes[0].fill(b, c.now, n)
			c.now = c.now.Add(time.Hour)
			for i := 0; !c.same(); i++ {
				c.round(b, i%2)
			}
			rng := rand.New(rand.NewSource(1))
			var bytes int
			var longest []time.Duration
			for b.Loop() {
				b.StopTimer()
				if _, ok := c.nodes[0].Corrupt(engine.CorruptDrop, rng); !ok {
					b.Fatal("no update to drop")
				}
				b.StartTimer()
				c.sent, c.longest = 0, 0
				c.converge(b)
				bytes += c.sent
				longest = append(longest, c.longest)
			}
			slices.Sort(longest)
			b.ReportMetric(float64(bytes)/float64(b.N), "B/mend")
			b.ReportMetric(float64(longest[len(longest)/2].Microseconds())/1000, "ms/longest-call")
		})
	}
}
