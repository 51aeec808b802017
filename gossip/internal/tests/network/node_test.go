package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime"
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

// These tests use real sockets and real time. Each node has a loopback address of its own, so it can
// restart on the same port, and its peers never reach another test's node after it has closed.

func start(t *testing.T, cfg gossip.Config) (*gossip.Node, *model.Map[string]) {
	t.Helper()
	cfg.Bind = cmp.Or(cfg.Bind, testutil.Loopback()+":0")
	if cfg.Keys == nil {
		cfg.Key = []byte("0123456789abcdef")
	}
	n, err := gossip.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Close() })
	m := new(model.Map[string])
	if err := n.Attach("s", m); err != nil {
		t.Fatal(err)
	}
	return n, m
}

// This test is not parallel: Start and Leave have fixed timeouts, which a crowd of busy tests in the
// same process could make them miss.
func TestSockets(t *testing.T) {
	registry := prometheus.NewRegistry()
	a, am := start(t, gossip.Config{Name: "a", Metrics: registry})
	seeds := []string{a.Status().Addr}
	b, bm := start(t, gossip.Config{Name: "b", Join: seeds, Metrics: registry})

	twin, err := gossip.Start(t.Context(), gossip.Config{
		Name: "a", Bind: testutil.Loopback() + ":0", Join: seeds, Key: []byte("0123456789abcdef"),
	})
	if err == nil { // its first attempt to join has timed out, so it finds out later
		defer twin.Close()
		testutil.Eventually(t, "the second node of one name ends", func() bool { return twin.Err() != nil })
		err = twin.Err()
	}
	if !errors.Is(err, gossip.ErrNameTaken) {
		t.Errorf("second node of one name: %v, want ErrNameTaken", err)
	}

	ctx := t.Context()
	large := strings.Repeat("v", 900<<10) // a stream's message
	if err := am.Set(ctx, "large", large); err != nil {
		t.Fatal(err)
	}
	for i := range 100 {
		if err := am.Set(ctx, fmt.Sprint(i), "v"); err != nil {
			t.Fatal(err)
		}
	}
	testutil.Eventually(t, "b has all", func() bool { return bm.Len() == 101 })
	if v, _ := bm.Get("large"); v != large {
		t.Errorf("the large value has %d bytes, want %d", len(v), len(large))
	}
	if families, err := registry.Gather(); err != nil || len(families) < 20 {
		t.Errorf("%d metrics, %v", len(families), err)
	}
	if err := bm.Set(ctx, "last", "words"); err != nil {
		t.Fatal(err)
	}
	if err := b.Leave(ctx); err != nil {
		t.Error(err)
	}
	if v, _ := am.Get("last"); v != "words" {
		t.Error("Leave did not hand over the last write")
	}
	testutil.Eventually(t, "a knows that b left", func() bool {
		for _, m := range a.Members() {
			if m.Name == "b" {
				return m.State == transport.Left
			}
		}
		return true
	})
}

// Two nodes that leave at the same moment do not wait for each other's transport: with a leave
// timeout of an hour, a node that waited would not return. TestLeaveTogether checks the
// handover that comes before.
func TestLeaveTogetherOnSockets(t *testing.T) {
	t.Parallel()
	for range 5 {
		f := startFleet(t, 2, func(c *swim.Config) { c.LeaveTimeout = time.Hour })
		for _, m := range f.maps {
			if err := m.Set(t.Context(), "last", "words"); err != nil {
				t.Fatal(err)
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
		var wg sync.WaitGroup
		for i, n := range f.nodes {
			wg.Go(func() {
				// On a slow machine the handover may time out.
				if err := n.Leave(ctx); ctx.Err() != nil || err != nil && !errors.Is(err, gossip.ErrNotHandedOver) {
					t.Errorf("n%d: Leave: %v; its context: %v", i, err, ctx.Err())
				}
			})
		}
		wg.Wait()
		cancel()
		if t.Failed() {
			return
		}
	}
}

// A restarted node is another replica: it gets back what it wrote before.
func TestRestart(t *testing.T) {
	t.Parallel()
	a, am := start(t, gossip.Config{Name: "a"})
	seeds := []string{a.Status().Addr}
	b, bm := start(t, gossip.Config{Name: "b", Join: seeds})
	if err := bm.Set(t.Context(), "k", "first life"); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "a has it", func() bool { return am.Len() == 1 })
	addr := b.Status().Addr
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	_, bm = start(t, gossip.Config{Name: "b", Bind: addr, Join: seeds})
	testutil.Eventually(t, "b has it again", func() bool { return bm.Len() == 1 })
	if err := bm.Set(t.Context(), "k", "second life"); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "a has the new one", func() bool {
		v, _ := am.Get("k")
		return v == "second life"
	})
}

func TestStartErrors(t *testing.T) {
	t.Parallel()
	a, _ := start(t, gossip.Config{Name: "a"})
	if n, err := gossip.Start(t.Context(), gossip.Config{Name: "b", Bind: a.Status().Addr}); err == nil {
		n.Close()
		t.Error("two nodes listen at one address")
	}
	registry := prometheus.NewRegistry()
	start(t, gossip.Config{Name: "c", Metrics: registry})
	if n, err := gossip.Start(t.Context(), gossip.Config{Name: "c", Bind: testutil.Loopback() + ":0", Metrics: registry}); err == nil {
		n.Close()
		t.Error("two nodes of one name share a registry")
	}
}

// A node whose seed is not there yet finds it once it starts, though the seed's own seed never answers.
// TestSyncedWhenFoundLate checks that Synced waits for that.
func TestFoundLate(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	addr := vacantAddr(t)
	_, am := start(t, gossip.Config{Name: "a", Join: []string{addr}})
	for i := range 100 {
		if err := am.Set(t.Context(), fmt.Sprint(i), "v"); err != nil {
			t.Fatal(err)
		}
	}
	young, ym := start(t, gossip.Config{Name: "young", Bind: addr, Join: []string{silent.Addr().String()}})
	testutil.Eventually(t, "the late node is synced and has all keys", func() bool { return young.Status().Synced && ym.Len() == 100 })
}

// vacantAddr returns an address at which nothing listens. Its IP address belongs to the caller
// alone, so it stays vacant until the caller binds it.
func vacantAddr(t *testing.T) string {
	t.Helper()
	tcp, udp := listenBoth(t)
	if err := errors.Join(tcp.Close(), udp.Close()); err != nil {
		t.Fatal(err)
	}
	return tcp.Addr().String()
}

// Whose seeds are there but do not take it in has nobody to hand over to, and says so.
func TestLeaveWithoutCluster(t *testing.T) {
	t.Parallel()
	other, _ := start(t, gossip.Config{Name: "a", Cluster: "other"})
	n, m := start(t, gossip.Config{Name: "b", Join: []string{other.Status().Addr}})
	if err := m.Set(t.Context(), "k", "v"); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "it has tried its seeds", func() bool { return len(n.Status().FailedSeeds) > 0 })
	if err := n.Leave(t.Context()); !errors.Is(err, gossip.ErrNotHandedOver) {
		t.Errorf("Leave: %v, want ErrNotHandedOver", err)
	}
}

// A key is given to one node after the other, without a mode that takes both. So the last one is
// alone, though the others are there: what only it has would be gone without a word.
func TestLeaveBehindAnotherKey(t *testing.T) {
	t.Parallel()
	b, _ := start(t, gossip.Config{Name: "b"})
	addr := b.Status().Addr
	a, m := start(t, gossip.Config{Name: "a", Join: []string{addr}})
	if err := m.Set(t.Context(), "k", "v"); err != nil {
		t.Fatal(err)
	}
	if err := b.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	start(t, gossip.Config{Name: "b", Bind: addr, Keys: [][]byte{make([]byte, 32)}})
	testutil.Eventually(t, "it has seen that b is there", func() bool {
		failed := a.Status().FailedSeeds
		return len(failed) == 1 && failed[0].Foreign
	})
	if err := a.Leave(t.Context()); !errors.Is(err, gossip.ErrNotHandedOver) {
		t.Errorf("Leave: %v, want ErrNotHandedOver", err)
	}
}

// The last node of a cluster that ends loses nothing that anybody expects.
func TestLastLeaves(t *testing.T) {
	t.Parallel()
	b, _ := start(t, gossip.Config{Name: "b"})
	a, m := start(t, gossip.Config{Name: "a", Join: []string{b.Status().Addr}})
	if err := m.Set(t.Context(), "k", "v"); err != nil {
		t.Fatal(err)
	}
	if err := b.Leave(t.Context()); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "it has tried its seed", func() bool { return len(a.Status().FailedSeeds) == 1 })
	if err := a.Leave(t.Context()); err != nil {
		t.Error(err)
	}
}

// A node whose seeds do not answer serves, and its status and metrics say that it is alone for
// that; once it is not, they say nothing.
func TestFailedSeeds(t *testing.T) {
	t.Parallel()
	seed := vacantAddr(t)
	registry := prometheus.NewRegistry()
	a, _ := start(t, gossip.Config{Name: "a", Join: []string{seed}, Metrics: registry})
	gauge := func() float64 {
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range families {
			if f.GetName() == "scuttlebutt_failed_seeds" {
				return f.GetMetric()[0].GetGauge().GetValue()
			}
		}
		return -1
	}
	testutil.Eventually(t, "an attempt has failed", func() bool { return len(a.Status().FailedSeeds) == 1 })
	if f := a.Status().FailedSeeds[0]; f.Seed != seed || !strings.Contains(f.Cause, "refused") {
		t.Errorf("failed seed %+v, want %s, refused", f, seed)
	}
	if n := gauge(); n != 1 {
		t.Errorf("scuttlebutt_failed_seeds is %v, want 1", n)
	}
	start(t, gossip.Config{Name: "b", Join: []string{a.Status().Addr}})
	testutil.Eventually(t, "a is not alone", func() bool { return a.Status().Peers == 1 })
	if n := gauge(); n != 0 || len(a.Status().FailedSeeds) > 0 {
		t.Errorf("with company: scuttlebutt_failed_seeds is %v, and Status says %v", n, a.Status().FailedSeeds)
	}
}

// lineHandler calls a function for each line of any level.
type lineHandler func(msg string)

func (lineHandler) Enabled(context.Context, slog.Level) bool { return true }

func (h lineHandler) Handle(_ context.Context, r slog.Record) error { h(r.Message); return nil }

func (h lineHandler) WithAttrs([]slog.Attr) slog.Handler { return h }

func (h lineHandler) WithGroup(string) slog.Handler { return h }

// startReal starts a node on loopback, closed when the test ends.
func startReal(t *testing.T, name string, m *model.Map[string], change fixture.Option) *gossip.Node {
	t.Helper()
	cfg := gossip.Config{Name: name, Bind: testutil.Loopback() + ":0", Interval: 50 * time.Millisecond}
	if change != nil {
		change(&cfg)
	}
	n, err := gossip.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() }) // the test may have closed it
	if err := n.Attach("s", m); err != nil {
		t.Fatal(err)
	}
	return n
}

// A closed node is freed, with its handles, though its registry lives on, its logger knows it,
// and memberlist has something under way.
func TestCloseFreesNode(t *testing.T) {
	t.Parallel()
	registry := prometheus.NewPedanticRegistry()
	freed, handler := make(chan struct{}), new(atomic.Int64)
	var over atomic.Bool
	func() {
		var b model.Map[string]
		other := startReal(t, "b", &b, nil)
		var known atomic.Pointer[gossip.Node]
		cfg := gossip.Config{Name: "a", Bind: testutil.Loopback() + ":0", Join: []string{other.Status().Addr}, Metrics: registry, Interval: 50 * time.Millisecond}
		cfg.Logger = slog.New(lineHandler(func(string) {
			if n := known.Load(); n != nil {
				n.Members()
			}
			if over.Load() {
				handler.Add(1)
			}
		}))
		n, err := gossip.Start(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		known.Store(n)
		runtime.AddCleanup(n, func(c chan struct{}) { close(c) }, freed)
		m := new(model.Map[string])
		if err := n.Attach("s", m); err != nil {
			t.Fatal(err)
		}
		var watching sync.WaitGroup
		watching.Go(func() {
			for range m.Watch(context.Background(), model.WatchConfig{State: true}) {
			}
		})
		fixture.Must(t, m.Set(t.Context(), "k", "v"))
		testutil.Eventually(t, "b has it", fixture.Has(&b, "k", "v"))
		_ = other.Close() // a has a probe under way, or a suspicion, when it is closed
		_ = n.Close()
		over.Store(true)
		watching.Wait() // it ends by itself
	}()
	testutil.Eventually(t, "the node is freed", func() bool {
		runtime.GC()
		select {
		case <-freed:
			return true
		default:
			return false
		}
	})
	if all, err := registry.Gather(); err != nil || len(all) > 0 {
		t.Errorf("after Close the registry has %d metrics, error %v", len(all), err)
	}
	if n := handler.Load(); n > 0 {
		t.Errorf("%d lines after Close", n)
	}
}

// Many who write at the same time share the inquiries, and each reads at another node what was confirmed,
// or what its token stands for. One node has a disk, and one gets its updates in rounds.
func TestConfirmOnSockets(t *testing.T) {
	t.Parallel()
	nodes, maps := make([]*gossip.Node, 4), make([]*model.Map[string], 4)
	for i := range nodes {
		cfg := gossip.Config{Name: fmt.Sprint("n", i), Interval: 100 * time.Millisecond, RoundsOnly: i == 3}
		if i > 0 {
			cfg.Join = []string{nodes[0].Status().Addr}
		}
		if i == 1 {
			cfg.Dir = t.TempDir()
		}
		nodes[i], maps[i] = start(t, cfg)
	}
	testutil.Eventually(t, "they know each other", func() bool {
		for _, n := range nodes {
			if n.Status().Peers != len(nodes)-1 {
				return false
			}
		}
		return true
	})
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	var writers sync.WaitGroup
	for w := range 16 {
		writers.Go(func() {
			for i := range 20 {
				here, there, key := (w+i)%4, (w+i+1+i%3)%4, fmt.Sprint(w, "/", i)
				err := maps[here].Set(ctx, key, "v")
				if i%2 == 0 {
					err = errors.Join(err, gossip.Confirm(ctx, nodes[here], gossip.All))
				} else {
					err = errors.Join(err, gossip.Await(ctx, nodes[there], gossip.Token(nodes[here])))
				}
				if _, ok := maps[there].Get(key); !ok || err != nil {
					t.Errorf("%s, written at n%d, read at n%d: %t, %v", key, here, there, ok, err)
				}
			}
		})
	}
	writers.Wait()
}

// Config.MaxUpdate changes one node at a time, up and down, by restarts: nothing is lost, and
// what any node writes is everywhere, however large.
func TestRollingMaxUpdate(t *testing.T) {
	t.Parallel()
	nodes, maps := make([]*gossip.Node, 3), make([]*model.Map[string], 3)
	begin := func(i, maxUpdate int) {
		cfg := gossip.Config{Name: string(rune('a' + i)), MaxUpdate: maxUpdate}
		for _, n := range nodes {
			if n != nil {
				cfg.Join = append(cfg.Join, n.Status().Addr)
			}
		}
		nodes[i], maps[i] = start(t, cfg)
	}
	written := 0
	write := func(what string) {
		t.Helper()
		for _, m := range maps {
			if err := m.Set(t.Context(), fmt.Sprint(written), what); err != nil {
				t.Fatal(err)
			}
			written++
		}
		testutil.Eventually(t, what+": all nodes have all", func() bool {
			for _, m := range maps {
				if m.Len() != written {
					return false
				}
			}
			return true
		})
	}
	for i := range nodes {
		begin(i, 0)
	}
	write("all have the default")
	for _, size := range []int{15 << 20, 4 << 10} {
		for i := range nodes {
			if err := nodes[i].Leave(context.Background()); err != nil {
				t.Fatal(err)
			}
			nodes[i] = nil
			begin(i, size)
			write(fmt.Sprintf("%c has a MaxUpdate of %d", 'a'+i, size))
			if i == 0 && size > 1<<20 {
				if err := maps[0].Set(t.Context(), "large", strings.Repeat("v", fixture.Size(1<<20+1<<18, 5<<20))); err != nil {
					t.Fatal(err)
				}
				written++
				write("a value that only one node may write")
			}
		}
	}
}

// A newcomer that does not compress itself catches up with one that does: it gets
// everything, in fewer bytes.
func TestCompressAbove(t *testing.T) {
	t.Parallel()
	const keys = 3000
	registry := prometheus.NewRegistry()
	old, m := start(t, gossip.Config{Name: "old", CompressAbove: 4096, Flow: gossip.FlowOff, Metrics: registry})
	value := func(i int) string { return fmt.Sprint(i, strings.Repeat(" and so on", 20)) }
	for i := range keys {
		if err := m.Set(t.Context(), fmt.Sprint("key-", i), value(i)); err != nil {
			t.Fatal(err)
		}
	}
	_, copied := start(t, gossip.Config{Name: "young", Join: []string{old.Status().Addr}})
	testutil.Eventually(t, "the newcomer has everything", func() bool { return copied.Len() == keys })
	for i := range keys {
		if got, _ := copied.Get(fmt.Sprint("key-", i)); got != value(i) {
			t.Fatalf("key-%d is %q, want %q", i, got, value(i))
		}
	}
	messages, wire := transported(t, registry, "stream_bytes_out"), transported(t, registry, "tcp_bytes_out")
	if messages < keys*200 || wire > messages/2 {
		t.Errorf("messages of %.0f bytes took %.0f", messages, wire)
	}
}

// transported returns a counter of a node's transport.
func transported(t *testing.T, registry *prometheus.Registry, counter string) float64 {
	t.Helper()
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			for _, l := range m.GetLabel() {
				if f.GetName() == "scuttlebutt_transport_total" && l.GetValue() == counter {
					return m.GetCounter().GetValue()
				}
			}
		}
	}
	t.Fatalf("there is no counter %s", counter)
	return 0
}

// countWarnings returns a logger that counts the messages that contain the given text.
func countWarnings(text string) (*slog.Logger, *atomic.Int32) {
	var n atomic.Int32
	return slog.New(lineHandler(func(line string) {
		if strings.Contains(line, text) {
			n.Add(1)
		}
	})), &n
}

// The two ends of a swim link need not agree on MaxStream.
func TestUpdateTooLargeForSwim(t *testing.T) {
	t.Parallel()
	log, warnings := countWarnings("larger than MaxStream")
	a, err := gossip.Start(t.Context(), gossip.Config{Name: "a", Bind: testutil.Loopback() + ":0"})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	tr, err := swim.Start(t.Context(), swim.Config{Name: "b", Bind: testutil.Loopback() + ":0", Join: []string{a.Status().Addr}, MaxStream: 64 << 10, Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	b, err := gossip.Start(t.Context(), gossip.Config{Name: "b", Transport: tr})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	var ofA, ofB model.Map[string]
	fixture.Must(t, a.Attach("s", &ofA))
	fixture.Must(t, b.Attach("s", &ofB))
	for i, m := range []*model.Map[string]{&ofA, &ofB} {
		fixture.Must(t, m.Set(t.Context(), fmt.Sprint("large", i), strings.Repeat("v", 500<<10)))
		fixture.Must(t, m.Set(t.Context(), fmt.Sprint("small", i), "v"))
	}
	testutil.Eventually(t, "both have all updates", func() bool { return ofA.Len() == 4 && ofB.Len() == 4 })
	testutil.Eventually(t, "the receiver logs a warning", func() bool { return warnings.Load() > 0 })
}
