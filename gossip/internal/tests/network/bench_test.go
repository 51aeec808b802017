package network

import (
	"context"
	"crypto/ed25519"
	"fmt"
	"math"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/signing"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A benchNode is a node with a map of byte slices.
type benchNode struct {
	*fixture.Node
	data model.Map[[]byte]
}

func attachData(b *testing.B, n *fixture.Node) *benchNode {
	b.Helper()
	node := &benchNode{Node: n}
	fixture.Must(b, n.Attach("map", &node.data))
	return node
}

// startBenchNodes starts a cluster on loopback sockets.
func startBenchNodes(b *testing.B, n int, opts ...fixture.Option) []*benchNode {
	b.Helper()
	var nodes []*benchNode
	for i := range n {
		node := attachData(b, fixture.ListenBare(b, fmt.Sprint("n", i), opts...))
		nodes, opts = append(nodes, node), append(opts, fixture.Join(node.Node))
	}
	return nodes
}

// fill writes keys with values of 100 bytes.
func (n *benchNode) fill(b *testing.B, keys int, key func(int) string) {
	b.Helper()
	value := make([]byte, 100)
	for i := range keys {
		fixture.Must(b, n.data.Set(b.Context(), key(i), value))
	}
}

// shortKey returns a key of 20 bytes.
func shortKey(i int) string { return fmt.Sprintf("key-%016d", i) }

func prefixedKey(prefix string) func(int) string {
	return func(i int) string { return fmt.Sprintf("%s/key-%010d", prefix, i) }
}

// poll waits for cond without a timeout. Unlike testutil.Eventually it does not back off, which would
// distort a measurement.
func poll(interval time.Duration, cond func() bool) {
	for !cond() {
		time.Sleep(interval)
	}
}

func flowOff(c *gossip.Config) { c.Flow = gossip.FlowOff }

const catchUpKeys = 100_000

func reportCatchUp(b *testing.B, total time.Duration) {
	b.ReportMetric(total.Seconds()/float64(b.N), "s/catch-up")
	b.ReportMetric(catchUpKeys*float64(b.N)/total.Seconds(), "keys/s")
}

// BenchmarkCatchUp measures how long an empty node takes to fetch 100,000 keys of 20 bytes with values
// of 100 bytes over loopback sockets, from the moment Start returns.
func BenchmarkCatchUp(b *testing.B) {
	seed := startBenchNodes(b, 1)[0]
	seed.fill(b, catchUpKeys, shortKey)
	var total time.Duration
	for i := 0; b.Loop(); i++ {
		// The fixture would keep the data of every iteration in memory.
		n, err := gossip.Start(b.Context(), gossip.Config{Name: fmt.Sprint("newcomer", i), Bind: "127.0.0.1:0", Join: []string{seed.Addr()}})
		fixture.Must(b, err)
		var m model.Map[[]byte]
		start := time.Now()
		fixture.Must(b, n.Attach("map", &m))
		poll(time.Millisecond, func() bool { return m.Len() >= catchUpKeys })
		total += time.Since(start)
		fixture.Must(b, n.Leave(b.Context()))
	}
	reportCatchUp(b, total)
}

// BenchmarkSyncCatchUp is like BenchmarkCatchUp, but measures a call of Sync over an in-memory pipe.
func BenchmarkSyncCatchUp(b *testing.B) {
	seed := startBenchNodes(b, 1)[0]
	seed.fill(b, catchUpKeys, shortKey)
	var total time.Duration
	for i := 0; b.Loop(); i++ {
		n, err := gossip.Start(b.Context(), gossip.Config{Name: fmt.Sprint("newcomer", i), Bind: "127.0.0.1:0"})
		fixture.Must(b, err)
		var m model.Map[[]byte]
		fixture.Must(b, n.Attach("map", &m))
		here, there := net.Pipe()
		done := make(chan error, 1)
		start := time.Now()
		go func() { done <- seed.Sync(b.Context(), there, gossip.SyncConfig{}) }()
		fixture.Must(b, n.Sync(b.Context(), here, gossip.SyncConfig{}))
		total += time.Since(start)
		if err := <-done; err != nil || m.Len() != catchUpKeys {
			b.Fatalf("Sync = %v with %d keys, want nil with %d", err, m.Len(), catchUpKeys)
		}
		fixture.Must(b, n.Close())
	}
	reportCatchUp(b, total)
}

// overwrite runs a benchmark's loop, which overwrites 1,000 keys of 20 bytes with values of 100 bytes.
func overwrite(b *testing.B, m *model.Map[[]byte]) {
	var keys [1000]string
	for i := range keys {
		keys[i] = shortKey(i)
	}
	ctx, value := b.Context(), make([]byte, 100)
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		fixture.Must(b, m.Set(ctx, keys[i%len(keys)], value))
	}
}

// BenchmarkOverwrite measures a write on a lone node, and on a node with a link to a peer.
func BenchmarkOverwrite(b *testing.B) {
	for _, nodes := range []int{1, 2} {
		b.Run(fmt.Sprint("nodes=", nodes), func(b *testing.B) { overwrite(b, &startBenchNodes(b, nodes)[0].data) })
	}
}

// BenchmarkSet measures a write on a lone node with watches. In the case "others", the watches have a
// prefix that no written key matches.
func BenchmarkSet(b *testing.B) {
	for _, tt := range []struct {
		watchers int
		prefix   string
		name     string
	}{{0, "", "watchers=0"}, {1, "", "watchers=1"}, {100, "", "watchers=100"}, {100, "x", "others=100"}} {
		b.Run(tt.name, func(b *testing.B) {
			m := &attachData(b, fixture.StartBare(b, memnet.New(memnet.Config{}), "a")).data
			for _, key := range []string{"x", "key-first"} { // so that every watch shows that it has started
				fixture.Must(b, m.Set(b.Context(), key, make([]byte, 100)))
			}
			var started, watching sync.WaitGroup
			b.Cleanup(watching.Wait)
			started.Add(tt.watchers)
			for range tt.watchers {
				watching.Go(func() {
					first := true
					for range m.Watch(b.Context(), model.WatchConfig{State: true, Prefix: tt.prefix}) {
						if first {
							first = false
							started.Done()
						}
					}
				})
			}
			started.Wait()
			overwrite(b, m)
		})
	}
}

// BenchmarkSigned writes new keys of 20 bytes with values of 100 bytes on one of four nodes, with and
// without signatures, and waits until all nodes have them.
func BenchmarkSigned(b *testing.B) {
	public, private, err := ed25519.GenerateKey(nil)
	fixture.Must(b, err)
	for _, signed := range []bool{false, true} {
		b.Run(fmt.Sprint("signed=", signed), func(b *testing.B) {
			nodes := startBenchNodes(b, 4, func(c *gossip.Config) {
				if signed {
					c.Sign = signing.Key(private)
					c.Verify = func(_ string, message, signature []byte) error {
						if !ed25519.Verify(public, message, signature) {
							return signing.ErrSignature
						}
						return nil
					}
				}
			})
			value, written := make([]byte, 100), 0
			for b.Loop() {
				fixture.Must(b, nodes[0].data.Set(b.Context(), shortKey(written), value))
				written++
			}
			for _, n := range nodes {
				poll(time.Millisecond, func() bool { return n.data.Len() >= written })
			}
			b.ReportMetric(float64(written)/b.Elapsed().Seconds(), "writes/s")
		})
	}
}

// BenchmarkGet reads a map of 10,000 keys on all processors, while another node writes 10,000 times a
// second. Get returns a copy of a byte slice, so each such read allocates.
func BenchmarkGet(b *testing.B) {
	b.Run("string", func(b *testing.B) { benchmarkGet(b, strings.Repeat("v", 100)) })
	b.Run("bytes", func(b *testing.B) { benchmarkGet(b, make([]byte, 100)) })
	b.Run("int", func(b *testing.B) { benchmarkGet(b, math.MaxInt) })
}

func benchmarkGet[V any](b *testing.B, value V) {
	const (
		keys = 10_000
		rate = 10_000 // writes per second
	)
	net := memnet.New(memnet.Config{Queue: 64})
	var maps [2]model.Map[V]
	for i := range maps {
		fixture.Must(b, fixture.StartBare(b, net, fmt.Sprint("node-", i), flowOff).Attach("map", &maps[i]))
	}
	names := make([]string, keys)
	for i := range names {
		names[i] = prefixedKey("get")(i)
		fixture.Must(b, maps[0].Set(b.Context(), names[i], value))
	}
	poll(time.Millisecond, func() bool { return maps[1].Len() >= keys })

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
				b.Errorf("%s is missing", names[i])
				return
			}
		}
	})
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "reads/s")
	b.StopTimer()
	stop()
	writer.Wait()
}

// BenchmarkDeletes sets and deletes keys in a cluster of three nodes, and waits until the tombstones
// are collected. It reports the live heap of all nodes together: before, when a smaller set of keys
// has already come and gone; with all keys set; with all keys deleted, when some tombstones may have
// been collected already; and after. The ratio is after divided by before.
func BenchmarkDeletes(b *testing.B) {
	for _, keys := range []int{10_000, 100_000, 1_000_000} {
		b.Run(fmt.Sprint("keys=", keys), func(b *testing.B) {
			net, nodes := memnet.New(memnet.Config{Queue: 64}), make([]*benchNode, 3)
			for i := range nodes {
				nodes[i] = attachData(b, fixture.StartBare(b, net, fmt.Sprint("node-", i), flowOff, func(c *gossip.Config) {
					c.Interval, c.ReportInterval = 100*time.Millisecond, time.Second
				}))
			}
			setAndDelete(b, nodes, "warm", 10_000)
			var before, after, set, deleted float64
			var collecting time.Duration
			for i := 0; b.Loop(); i++ {
				before += heapMB()
				s, d, took := setAndDelete(b, nodes, fmt.Sprint("round", i), keys)
				set, deleted, collecting = set+s, deleted+d, collecting+took
				after += heapMB()
			}
			n := float64(b.N)
			b.ReportMetric(before/n, "heap-before-MB")
			b.ReportMetric(set/n, "heap-set-MB")
			b.ReportMetric(deleted/n, "heap-deleted-MB")
			b.ReportMetric(after/n, "heap-after-MB")
			b.ReportMetric(after/before, "ratio")
			b.ReportMetric(collecting.Seconds()/n, "s-to-collect")
			b.ReportMetric(0, "ns/op") // most of the time is spent waiting for reports
		})
	}
}

// setAndDelete sets keys on one node, deletes them on another when all nodes have them, and waits
// until no tombstone is left. It returns the heap in MB with all keys set and with all deleted, and the
// time from the last delete to the end of collection.
func setAndDelete(b *testing.B, nodes []*benchNode, prefix string, keys int) (set, deleted float64, took time.Duration) {
	b.Helper()
	key := prefixedKey(prefix)
	nodes[0].fill(b, keys, key)
	for _, n := range nodes {
		poll(5*time.Millisecond, func() bool { return n.data.Len() == keys })
	}
	set = heapMB()
	for i := range keys {
		fixture.Must(b, nodes[1].data.Delete(b.Context(), key(i)))
	}
	start := time.Now()
	deleted = heapMB()
	for _, n := range nodes {
		poll(5*time.Millisecond, func() bool { return n.data.Len() == 0 && n.Status().Spaces[0].Updates == 0 })
	}
	return set, deleted, time.Since(start)
}

func heapMB() float64 { return float64(fixture.LiveHeap()) / 1e6 }
