package network

import (
	"context"
	"crypto/ed25519"
	"fmt"
	"math"
	"net"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/signing"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// BenchmarkCatchUp is an empty node that gets 100,000 keys of 20 bytes with
// values of 100 over loopback sockets: from the moment at which it may be used
// until it has everything, membership established by Start.
func BenchmarkCatchUp(b *testing.B) {
	const keys = 100_000
	ctx := context.Background()
	seed, err := gossip.Start(ctx, gossip.Config{Name: "seed", Bind: "127.0.0.1:0"})
	if err != nil {
		b.Fatal(err)
	}
	defer seed.Close()
	var from model.Map[[]byte]
	if err := seed.Attach("map", &from); err != nil {
		b.Fatal(err)
	}
	value := make([]byte, 100)
	for i := range keys {
		if err := from.Set(ctx, fmt.Sprintf("key-%016d", i), value); err != nil {
			b.Fatal(err)
		}
	}
	var took time.Duration
	for i := 0; b.Loop(); i++ {
		var to model.Map[[]byte]
		n, err := gossip.Start(ctx, gossip.Config{Name: fmt.Sprint("newcomer", i), Bind: "127.0.0.1:0", Join: []string{seed.Status().Addr}})
		if err != nil {
			b.Fatal(err)
		}
		start := time.Now()
		if err := n.Attach("map", &to); err != nil {
			b.Fatal(err)
		}
		for to.Len() < keys {
			time.Sleep(time.Millisecond) // polling a benchmark's end, not ordering events
		}
		took += time.Since(start)
		if err := n.Leave(ctx); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(took.Seconds()/float64(b.N), "s/catch-up")
	b.ReportMetric(keys*float64(b.N)/took.Seconds(), "keys/s")
}

// BenchmarkSyncCatchUp is BenchmarkCatchUp over a pipe in memory: from the call of Sync until the empty
// node has everything.
func BenchmarkSyncCatchUp(b *testing.B) {
	const keys = 100_000
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	start := func(name string, m *model.Map[[]byte]) *gossip.Node {
		n, err := gossip.Start(ctx, gossip.Config{Name: name, Bind: "127.0.0.1:0"})
		if err != nil {
			b.Fatal(err)
		}
		if err := n.Attach("map", m); err != nil {
			b.Fatal(err)
		}
		return n
	}
	var from model.Map[[]byte]
	seed := start("seed", &from)
	defer seed.Close()
	value := make([]byte, 100)
	for i := range keys {
		if err := from.Set(ctx, fmt.Sprintf("key-%016d", i), value); err != nil {
			b.Fatal(err)
		}
	}
	var took time.Duration
	for i := 0; b.Loop(); i++ {
		var to model.Map[[]byte]
		n := start(fmt.Sprint("newcomer", i), &to)
		here, there := net.Pipe()
		ended := make(chan error, 1)
		begin := time.Now()
		go func() { ended <- seed.Sync(ctx, there, gossip.SyncConfig{}) }()
		if err := n.Sync(ctx, here, gossip.SyncConfig{}); err != nil {
			b.Fatal(err)
		}
		took += time.Since(begin)
		if err := <-ended; err != nil || to.Len() != keys {
			b.Fatalf("%d keys, %v", to.Len(), err)
		}
		if err := n.Close(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(took.Seconds()/float64(b.N), "s/catch-up")
	b.ReportMetric(keys*float64(b.N)/took.Seconds(), "keys/s")
}

// BenchmarkOverwrite overwrites 1,000 keys of 20 bytes with values of 100, again and again: on a
// node alone, and on one with a link to another, which gets what it can.
func BenchmarkOverwrite(b *testing.B) {
	for _, nodes := range []int{1, 2} {
		b.Run(fmt.Sprint("nodes=", nodes), func(b *testing.B) {
			maps := shareMap(b, nodes, func(*gossip.Config) {})
			var keys [1000]string
			for i := range keys {
				keys[i] = fmt.Sprintf("key-%016d", i)
			}
			value := make([]byte, 100)
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				if err := maps[0].Set(b.Context(), keys[i%len(keys)], value); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// shareMap starts nodes that share a map, and returns it as each of them has it.
func shareMap(b *testing.B, nodes int, configure func(*gossip.Config)) (maps []*model.Map[[]byte]) {
	b.Helper()
	var seeds []string
	for i := range nodes {
		cfg := gossip.Config{Name: fmt.Sprint("n", i), Bind: "127.0.0.1:0", Join: seeds}
		configure(&cfg)
		n, err := gossip.Start(b.Context(), cfg)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { _ = n.Close() })
		seeds = append(seeds, n.Status().Addr)
		maps = append(maps, new(model.Map[[]byte]))
		if err := n.Attach("map", maps[i]); err != nil {
			b.Fatal(err)
		}
	}
	return maps
}

// BenchmarkSet is a write to one of 1,000 keys of a node that is alone, watched by
// so many; "others" watch keys with another prefix.
func BenchmarkSet(b *testing.B) {
	for _, tt := range []struct {
		watchers int
		prefix   string
		name     string
	}{{0, "", "watchers=0"}, {1, "", "watchers=1"}, {100, "", "watchers=100"}, {100, "x", "others=100"}} {
		b.Run(tt.name, func(b *testing.B) {
			ctx, cancel := context.WithCancel(context.Background())
			endpoint, err := memnet.New(memnet.Config{}).Join("a")
			if err != nil {
				b.Fatal(err)
			}
			node, err := gossip.Start(ctx, gossip.Config{Name: "a", Transport: endpoint})
			if err != nil {
				b.Fatal(err)
			}
			defer node.Close()
			var m model.Map[[]byte]
			if err := node.Attach("m", &m); err != nil {
				b.Fatal(err)
			}
			keys, value := make([]string, 1000), make([]byte, 100)
			for i := range keys {
				keys[i] = fmt.Sprintf("key-%016d", i)
			}
			var wg sync.WaitGroup
			defer wg.Wait()
			defer cancel()
			_ = m.Set(ctx, "x", value) // shows that they have begun
			_ = m.Set(ctx, "key-first", value)
			begun := make(chan struct{})
			for range tt.watchers {
				wg.Go(func() {
					first := true
					for range m.Watch(ctx, model.WatchConfig{State: true, Prefix: tt.prefix}) {
						if first {
							first = false
							begun <- struct{}{}
						}
					}
				})
			}
			for range tt.watchers {
				<-begun
			}
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				if err := m.Set(ctx, keys[i%len(keys)], value); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// BenchmarkSigned writes keys of 20 bytes with values of 100 at one of four nodes, until all have them,
// with and without signatures.
func BenchmarkSigned(b *testing.B) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		b.Fatal(err)
	}
	for _, signed := range []bool{false, true} {
		b.Run(fmt.Sprint("signed=", signed), func(b *testing.B) {
			maps := shareMap(b, 4, func(cfg *gossip.Config) {
				if signed {
					cfg.Sign = signing.Key(private)
					cfg.Verify = func(_ string, message, signature []byte) error {
						if !ed25519.Verify(public, message, signature) {
							return signing.ErrSignature
						}
						return nil
					}
				}
			})
			value, n := make([]byte, 100), 0
			for b.Loop() {
				if err := maps[0].Set(b.Context(), fmt.Sprintf("key-%016d", n), value); err != nil {
					b.Fatal(err)
				}
				n++
			}
			for _, m := range maps {
				for m.Len() < n {
					time.Sleep(time.Millisecond) // polling a benchmark's end, not ordering events
				}
			}
			b.ReportMetric(float64(n)/b.Elapsed().Seconds(), "writes/s")
		})
	}
}

// BenchmarkGet reads a map of 10,000 keys on all processors while another node writes
// 10,000 times a second. Bytes are the caller's own: each read makes garbage of their
// size.
func BenchmarkGet(b *testing.B) {
	b.Run("string", func(b *testing.B) { benchmarkGet(b, strings.Repeat("v", 100)) })
	b.Run("bytes", func(b *testing.B) { benchmarkGet(b, make([]byte, 100)) })
	b.Run("int", func(b *testing.B) { benchmarkGet(b, math.MaxInt) })
}

func benchmarkGet[V any](b *testing.B, value V) {
	const (
		keys = 10_000
		rate = 10_000
	)
	net := memnet.New(memnet.Config{Queue: 64})
	var maps [2]model.Map[V]
	for i := range maps {
		endpoint, err := net.Join(fmt.Sprint("node-", i))
		if err != nil {
			b.Fatal(err)
		}
		n, err := gossip.Start(b.Context(), gossip.Config{Name: fmt.Sprint("node-", i), Transport: endpoint, Flow: gossip.FlowOff})
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { n.Close() })
		if err := n.Attach("map", &maps[i]); err != nil {
			b.Fatal(err)
		}
	}
	names := make([]string, keys)
	for i := range names {
		names[i] = key("get", i)
		if err := maps[0].Set(b.Context(), names[i], value); err != nil {
			b.Fatal(err)
		}
	}
	for maps[1].Len() < keys {
		time.Sleep(time.Millisecond) // polling a benchmark's start, not ordering events
	}
	ctx, stop := context.WithCancel(b.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		tick := time.NewTicker(time.Millisecond)
		defer tick.Stop()
		for i := 0; ; i++ {
			if i%(rate/1000) == 0 {
				select {
				case <-tick.C:
				case <-ctx.Done():
					return
				}
			}
			if err := maps[0].Set(ctx, names[i%keys], value); err != nil && ctx.Err() == nil {
				b.Error(err)
				return
			}
		}
	})
	b.ReportAllocs()
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		for i := 0; pb.Next(); i++ {
			if i == keys {
				i = 0
			}
			if _, ok := maps[1].Get(names[i]); !ok {
				b.Error("a key is missing")
				return
			}
		}
	})
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "reads/s")
	b.StopTimer()
	stop()
	writer.Wait()
}

// BenchmarkDeletes is a cluster of 3 nodes in one process in which so many keys are set
// and deleted again, until no node has a tombstone of them. The heap is that of all
// nodes, after a garbage collection: before, when a smaller set of keys has come and
// gone already; with all keys there; with all tombstones, as far as none was collected
// while the rest was written; and after. ratio is after / before.
func BenchmarkDeletes(b *testing.B) {
	for _, keys := range []int{10_000, 100_000, 1_000_000} {
		b.Run(fmt.Sprint("keys=", keys), func(b *testing.B) {
			c := startDeleters(b, 3)
			c.setAndDelete(b, "warm", 10_000)
			var before, after, full, dead, peak float64
			var collecting time.Duration
			for i := 0; b.Loop(); i++ {
				before += heapMB()
				f, d, took := c.setAndDelete(b, fmt.Sprint("round", i), keys)
				full, dead, peak = full+f, dead+d, max(peak, f, d)
				collecting += took
				after += heapMB()
			}
			n := float64(b.N)
			b.ReportMetric(before/n, "heap-before-MB")
			b.ReportMetric(full/n, "heap-set-MB")
			b.ReportMetric(dead/n, "heap-deleted-MB")
			b.ReportMetric(after/n, "heap-after-MB")
			b.ReportMetric(after/before, "ratio")
			b.ReportMetric(collecting.Seconds()/n, "s-to-collect")
			b.ReportMetric(0, "ns/op") // it is mostly waiting for reports
		})
	}
}

// deleters are the nodes of a cluster, each with its replica of one map.
type deleters struct {
	nodes []*gossip.Node
	maps  []*model.Map[[]byte]
}

func startDeleters(b *testing.B, n int) *deleters {
	b.Helper()
	net := memnet.New(memnet.Config{Queue: 64})
	c := new(deleters)
	for i := range n {
		name := fmt.Sprint("node-", i)
		endpoint, err := net.Join(name)
		if err != nil {
			b.Fatal(err)
		}
		node, err := gossip.Start(b.Context(), gossip.Config{
			Name: name, Transport: endpoint, Flow: gossip.FlowOff,
			Interval: 100 * time.Millisecond, ReportInterval: time.Second,
		})
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { node.Close() })
		m := new(model.Map[[]byte])
		if err := node.Attach("map", m); err != nil {
			b.Fatal(err)
		}
		c.nodes, c.maps = append(c.nodes, node), append(c.maps, m)
	}
	return c
}

// setAndDelete sets keys on one node, deletes them on the next one when all nodes have
// them, and waits until no tombstone is left. It returns the heap with all keys and with
// all deleted, in MB, and how long collecting took from the last delete on.
func (c *deleters) setAndDelete(b *testing.B, prefix string, keys int) (full, dead float64, took time.Duration) {
	b.Helper()
	ctx := context.Background()
	value := make([]byte, 100)
	for i := range keys {
		if err := c.maps[0].Set(ctx, key(prefix, i), value); err != nil {
			b.Fatal(err)
		}
	}
	c.await(func(i int) bool { return c.maps[i].Len() == keys })
	full = heapMB()
	for i := range keys {
		if err := c.maps[1].Delete(ctx, key(prefix, i)); err != nil {
			b.Fatal(err)
		}
	}
	begin := time.Now()
	dead = heapMB()
	c.await(func(i int) bool { return c.maps[i].Len() == 0 && c.nodes[i].Status().Spaces[0].Updates == 0 })
	return full, dead, time.Since(begin)
}

// await waits until something is true of all nodes.
func (c *deleters) await(ok func(i int) bool) {
	for i := range c.nodes {
		for !ok(i) {
			time.Sleep(5 * time.Millisecond) // polling a benchmark's end, not ordering events
		}
	}
}

func key(prefix string, i int) string { return fmt.Sprintf("%s/key-%010d", prefix, i) }

// heapMB returns how much of the heap is reachable, in MB.
func heapMB() float64 {
	runtime.GC() // what pools hold goes at the second collection only
	return float64(heap()) / 1e6
}
