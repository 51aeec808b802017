//go:build long || race

package network

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// This test is not parallel: Start and Leave have fixed timeouts, which busy tests in the same process
// could make them miss.
func TestSockets(t *testing.T) {
	registry := prometheus.NewRegistry()
	a := fixture.Listen(t, "a", encrypted, fixture.Metrics(registry))
	b := fixture.Listen(t, "b", encrypted, fixture.Metrics(registry), fixture.Join(a))

	twin, err := gossip.Start(t.Context(), gossip.Config{Name: "a", Bind: testutil.Loopback() + ":0", Join: []string{a.Addr()}, Key: clusterKey})
	if err == nil { // its first attempt to join timed out, so it finds the conflict later
		defer twin.Close()
		testutil.Eventually(t, "the second node named a stops", func() bool { return twin.Err() != nil })
		err = twin.Err()
	}
	if !errors.Is(err, gossip.ErrNameTaken) {
		t.Errorf("second node named a: got %v, want ErrNameTaken", err)
	}

	large := strings.Repeat("v", 900<<10) // too large for a datagram
	a.Set(t, "large", large)
	for i := range 100 {
		a.Set(t, fmt.Sprint(i), "v")
	}
	testutil.Eventually(t, "b has all keys", fixture.HaveLen(101, b))
	if v, _ := b.Map.Get("large"); v != large {
		t.Errorf("the large value has %d bytes, want %d", len(v), len(large))
	}
	if families, err := registry.Gather(); err != nil || len(families) < 20 {
		t.Errorf("Gather = %d metrics, %v; want at least 20", len(families), err)
	}

	b.Set(t, "last", "words")
	if err := b.Leave(t.Context()); err != nil {
		t.Errorf("Leave: %v", err)
	}
	if !a.Has("last", "words")() {
		t.Error("Leave did not hand off the last write")
	}
	testutil.Eventually(t, "a knows that b left", func() bool {
		return !slices.ContainsFunc(a.Members(), func(m gossip.Member) bool { return m.Name == "b" && m.State != transport.Left })
	})
}

func TestStartErrors(t *testing.T) {
	t.Parallel()
	registry := prometheus.NewRegistry()
	a := fixture.Listen(t, "a", fixture.Metrics(registry))
	for what, cfg := range map[string]gossip.Config{
		"an address that is in use":            {Name: "b", Bind: a.Addr()},
		"a name that the registry already has": {Name: "a", Bind: testutil.Loopback() + ":0", Metrics: registry},
	} {
		if n, err := gossip.Start(t.Context(), cfg); err == nil {
			n.Close()
			t.Errorf("Start with %s succeeded, want an error", what)
		}
	}
}

// A restarted node is a new replica, and gets back what it wrote before.
func TestRestart(t *testing.T) {
	t.Parallel()
	a := fixture.Listen(t, "a", encrypted)
	b := fixture.Listen(t, "b", encrypted, fixture.Join(a))
	b.Set(t, "k", "before")
	testutil.Eventually(t, "a has the write", a.Has("k", "before"))
	addr := b.Addr()
	fixture.Must(t, b.Close())

	b = fixture.Listen(t, "b", encrypted, fixture.Bind(addr), fixture.Join(a))
	testutil.Eventually(t, "b has its old write", b.Has("k", "before"))
	b.Set(t, "k", "after")
	testutil.Eventually(t, "a has the new write", a.Has("k", "after"))
}

// Nodes restart one at a time with a larger Config.MaxUpdate, and then with a smaller one. Every
// write reaches every node, including those whose own limit it exceeds.
func TestRollingMaxUpdate(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	nodes, keys := startMany(t, 3, encrypted), 0
	writeEverywhere(t, nodes, &keys, "with the default limit")
	for _, limit := range []int{15 << 20, 4 << 10} {
		for i, old := range nodes {
			fixture.Must(t, old.Leave(t.Context()))
			others := slices.Concat(nodes[:i], nodes[i+1:])
			nodes[i] = fixture.Listen(t, old.Name, encrypted, fixture.Join(others...), func(c *gossip.Config) { c.MaxUpdate = limit })
			writeEverywhere(t, nodes, &keys, fmt.Sprintf("after %s set MaxUpdate to %d", old.Name, limit))
			if i == 0 && limit > 1<<20 {
				nodes[0].Set(t, "large", strings.Repeat("v", fixture.Size(1<<20+1<<18, 5<<20)))
				keys++
				writeEverywhere(t, nodes, &keys, "after a value that only one node may write")
			}
		}
	}
}

// handlerFunc is a log handler that calls itself for each record of any level.
type handlerFunc func()

func (handlerFunc) Enabled(context.Context, slog.Level) bool    { return true }
func (h handlerFunc) Handle(context.Context, slog.Record) error { h(); return nil }
func (h handlerFunc) WithAttrs([]slog.Attr) slog.Handler        { return h }
func (h handlerFunc) WithGroup(string) slog.Handler             { return h }

// A closed node and its handles are garbage collected, even if its registry lives on, its logger
// refers to it, and memberlist has a probe in flight.
func TestCloseFreesNode(t *testing.T) {
	t.Parallel()
	registry := prometheus.NewPedanticRegistry()
	var freed, closed atomic.Bool
	var lateLines atomic.Int64
	func() {
		const interval = 50 * time.Millisecond
		b := fixture.Listen(t, "b", func(c *gossip.Config) { c.Interval = interval })
		var self atomic.Pointer[gossip.Node]
		logger := slog.New(handlerFunc(func() {
			if n := self.Load(); n != nil {
				n.Members()
			}
			if closed.Load() {
				lateLines.Add(1)
			}
		}))
		// The fixture would keep the node alive until the test ends.
		n, err := gossip.Start(t.Context(), gossip.Config{
			Name: "a", Bind: testutil.Loopback() + ":0", Join: []string{b.Addr()}, Metrics: registry, Interval: interval, Logger: logger,
		})
		fixture.Must(t, err)
		self.Store(n)
		runtime.AddCleanup(n, freed.Store, true)
		m := new(model.Map[string])
		fixture.Must(t, n.Attach("s", m))
		var watching sync.WaitGroup
		watching.Go(func() {
			for range m.Watch(context.Background(), model.WatchConfig{State: true}) {
			}
		})
		fixture.Must(t, m.Set(t.Context(), "k", "v"))
		testutil.Eventually(t, "b has the write", b.Has("k", "v"))
		_ = b.Close() // so that a is probing or suspecting b when it closes
		_ = n.Close()
		closed.Store(true)
		watching.Wait() // Close ends the watch
	}()
	testutil.Eventually(t, "the node is freed", func() bool {
		runtime.GC()
		return freed.Load()
	})
	if all, err := registry.Gather(); err != nil || len(all) > 0 {
		t.Errorf("Gather after Close = %d metrics, %v; want none", len(all), err)
	}
	if n := lateLines.Load(); n > 0 {
		t.Errorf("%d lines were logged after Close, want none", n)
	}
}

// Concurrent writers share ack requests. After Confirm or Await, each reads its write on another
// node. One node has a store, and one receives updates only in rounds.
func TestConfirmOnSockets(t *testing.T) {
	t.Parallel()
	nodes := startMany(t, 4, encrypted, func(c *gossip.Config) {
		c.Interval, c.RoundsOnly = 100*time.Millisecond, c.Name == "n3"
		if c.Name == "n1" {
			c.Dir = t.TempDir()
		}
	})
	awaitMembers(t, nodes)
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	var writers sync.WaitGroup
	for w := range 16 {
		writers.Go(func() {
			for i := range 20 {
				writer, reader, key := nodes[(w+i)%4], nodes[(w+i+1+i%3)%4], fmt.Sprint(w, "/", i)
				err := writer.Map.Set(ctx, key, "v")
				if i%2 == 0 {
					err = errors.Join(err, writer.Confirm(ctx, gossip.All))
				} else {
					err = errors.Join(err, reader.Await(ctx, writer.Token()))
				}
				if _, ok := reader.Map.Get(key); !ok || err != nil {
					t.Errorf("key %s, written on %s: found on %s = %t, error %v; want true, nil", key, writer.Name, reader.Name, ok, err)
				}
			}
		})
	}
	writers.Wait()
}

// A node that does not compress can catch up from one that does, and the transfer is smaller.
func TestCompressAbove(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	const keys = 3000
	registry := prometheus.NewRegistry()
	old := fixture.Listen(t, "old", encrypted, fixture.Metrics(registry), func(c *gossip.Config) { c.CompressAbove, c.Flow = 4096, gossip.FlowOff })
	value := func(i int) string { return fmt.Sprint(i, strings.Repeat(" and so on", 20)) }
	for i := range keys {
		old.Set(t, fmt.Sprint("key-", i), value(i))
	}
	young := fixture.Listen(t, "young", encrypted, fixture.Join(old))
	testutil.Eventually(t, "the new node has all keys", fixture.HaveLen(keys, young))
	for i := range keys {
		if got, _ := young.Map.Get(fmt.Sprint("key-", i)); got != value(i) {
			t.Fatalf("key-%d is %q, want %q", i, got, value(i))
		}
	}
	messages := fixture.Sum(t, registry, "scuttlebutt_transport_total", `counter="stream_bytes_out"`)
	wire := fixture.Sum(t, registry, "scuttlebutt_transport_total", `counter="tcp_bytes_out"`)
	if messages < keys*200 || wire == 0 || wire > messages/2 {
		t.Errorf("%.0f bytes of messages took %.0f bytes of TCP, want at least %d bytes compressed to half", messages, wire, keys*200)
	}
}

// A link does not repeat the constant fields of live messages, so a small write costs little more than its
// key and value.
func TestLiveHeadersAreCompressed(t *testing.T) {
	t.Parallel()
	const writes, minSaved = 200, 40
	registry := prometheus.NewRegistry()
	a := fixture.Listen(t, "a", fixture.Metrics(registry))
	b := fixture.Listen(t, "b", fixture.Join(a))
	testutil.Eventually(t, "the nodes have a link", func() bool { return a.Status().Links == 1 })
	// saved is negative without compression, because of framing and membership.
	saved := func() float64 {
		return fixture.Sum(t, registry, "scuttlebutt_transport_total", `counter="stream_bytes_out"`) -
			fixture.Sum(t, registry, "scuttlebutt_transport_total", `counter="tcp_bytes_out"`)
	}
	before := saved()
	for i := range writes {
		a.Set(t, fmt.Sprint("key-", i), "value")
		testutil.Eventually(t, "the write arrives", fixture.HaveLen(i+1, b))
	}
	live := float64(a.Status().Stats.LiveSent)
	if each := (saved() - before) / live; live == 0 || each < minSaved {
		t.Errorf("the link saved %.0f bytes for each of %.0f live messages, want at least %d", each, live, minSaved)
	}
}

// The two ends of a swim link need not agree on MaxStream.
func TestUpdateTooLargeForSwim(t *testing.T) {
	t.Parallel()
	var log fixture.Log
	a := fixture.Listen(t, "a")
	b := listenWith(t, swim.Config{Name: "b", Bind: testutil.Loopback() + ":0", Join: []string{a.Addr()}, MaxStream: 64 << 10, Logger: log.Logger()})
	for _, n := range []*fixture.Node{a, b} {
		n.Set(t, "large "+n.Name, strings.Repeat("v", 500<<10))
		n.Set(t, "small "+n.Name, "v")
	}
	testutil.Eventually(t, "both have all updates", fixture.HaveLen(4, a, b))
	testutil.Eventually(t, "the receiver logs a warning", log.Has("larger than MaxStream"))
}
