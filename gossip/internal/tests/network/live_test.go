//go:build long || race

package network

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// startMesh starts nodes that have links to each other, and waits until their rounds have become so
// rare that updates arrive only over links.
func startMesh(t *testing.T, n int, opts ...fixture.Option) []*fixture.Node {
	t.Helper()
	nodes := startMany(t, n, append(opts, encrypted, rareRounds)...)
	awaitLinks(t, nodes)
	last, since := uint64(0), time.Now()
	testutil.Eventually(t, "rounds are rare", func() bool {
		started := uint64(0)
		for _, n := range nodes {
			started += n.Status().Stats.Exchanges.Started
		}
		if started != last {
			last, since = started, time.Now()
		}
		return time.Since(since) > 500*time.Millisecond
	})
	return nodes
}

func rareRounds(c *gossip.Config) { c.Interval = time.Hour }

// A write reaches all nodes without a round.
func TestLive(t *testing.T) {
	t.Parallel()
	const size, writes = 8, 50
	nodes := startMesh(t, size, func(c *gossip.Config) { c.MinInterval = time.Hour }) // no rounds, however slow the machine is
	for i := range writes {
		nodes[i%size].Set(t, fmt.Sprint(i), "v")
	}
	testutil.Eventually(t, "all nodes have all writes", fixture.HaveLen(writes, nodes...))
	applied := uint64(0)
	for _, n := range nodes {
		applied += n.Status().Stats.LiveApplied
	}
	if want := uint64(writes * (size - 1)); applied < want*9/10 || applied > want { // a late round may bring some
		t.Errorf("%d live updates were applied, want about %d", applied, want)
	}
}

// Without live updates there are no links, and rounds carry everything.
func TestRoundsOnly(t *testing.T) {
	t.Parallel()
	nodes := startMany(t, 2, encrypted, func(c *gossip.Config) { c.RoundsOnly = true })
	nodes[0].Set(t, "k", "v")
	testutil.Eventually(t, "the other node has the write", nodes[1].Has("k", "v"))
	for _, n := range nodes {
		if s := n.Status(); s.Links != 0 || s.Stats.LiveSent+s.Stats.LiveApplied != 0 {
			t.Errorf("%s has %d links, and sent %d and applied %d live updates; want none", n.Name, s.Links, s.Stats.LiveSent, s.Stats.LiveApplied)
		}
	}
}

// pausable is a transport that delivers nothing to its node while it is paused.
type pausable struct {
	*swim.Transport
	in    chan transport.Packet
	pause chan bool
}

func newPausable(tr *swim.Transport) *pausable {
	p := &pausable{Transport: tr, in: make(chan transport.Packet), pause: make(chan bool)}
	go func() {
		defer close(p.in)
		for {
			select {
			case paused := <-p.pause:
				for paused {
					paused = <-p.pause
				}
			case packet, ok := <-tr.Receive():
				if !ok {
					return
				}
				p.in <- packet
			}
		}
	}()
	return p
}

func (p *pausable) Next() (transport.Packet, bool) {
	packet, ok := <-p.in
	return packet, ok
}

// A dead peer does not delay the others, and catches up when it restarts.
func TestLivePeerDies(t *testing.T) {
	t.Parallel()
	nodes := startMesh(t, 4)
	addr := nodes[3].Addr()
	fixture.Must(t, nodes[3].Close())
	for i := range 20 {
		nodes[i%3].Set(t, fmt.Sprint(i), "v")
	}
	testutil.Eventually(t, "the other nodes have all writes", fixture.HaveLen(20, nodes[:3]...))
	restarted := fixture.Listen(t, "n3", encrypted, rareRounds, fixture.Bind(addr), fixture.Join(nodes[0]))
	testutil.Eventually(t, "the restarted node has all writes", fixture.HaveLen(20, restarted))
}

// When TCP connections start to fail, rounds soon carry the new updates, and those that were in
// flight when the links broke.
func TestStreamsRefused(t *testing.T) {
	t.Parallel()
	var nodes []*fixture.Node
	var seeds []string
	var refused atomic.Bool
	for _, name := range []string{"a", "b", "c"} {
		n := listenWith(t, swim.Config{
			Name: name, Cluster: "scuttlebutt", Bind: testutil.Loopback() + ":0", Join: seeds, Key: clusterKey,
			Cut: func(_, _ string, ch transport.Channel) bool { return ch == transport.Stream && refused.Load() },
		}, func(c *gossip.Config) { c.Interval = time.Minute })
		nodes, seeds = append(nodes, n), append(seeds, n.Addr())
	}
	awaitLinks(t, nodes)
	refused.Store(true)
	for i := range 30 {
		nodes[i%3].Set(t, fmt.Sprint(i), "v")
	}
	testutil.Eventually(t, "all nodes have all writes", fixture.HaveLen(30, nodes...))
	for _, n := range nodes {
		testutil.Eventually(t, n.Name+" has no links", func() bool {
			n.Set(t, "last", "v") // a link breaks only when something is sent
			return n.Status().Links == 0
		})
	}
}

// The writes of an Edit become visible together on other nodes, in reads and in watches. That holds
// for small and large edits, and for links and rounds.
func TestEditShowsAsAWhole(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name   string
		keys   int
		value  int // bytes
		option fixture.Option
	}{
		{"links", 20, 10, func(*gossip.Config) {}},
		{"links, large edit", 20, 10_000, func(*gossip.Config) {}},
		{"rounds", 20, 10, func(c *gossip.Config) { c.RoundsOnly, c.Interval = true, 20*time.Millisecond }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			nodes := startMany(t, 3, encrypted, tt.option)
			keys := make([]string, tt.keys)
			for i := range keys {
				keys[i] = fmt.Sprint("k", i)
			}
			last := strings.Repeat("x", tt.value) + "last"
			ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
			defer cancel()
			var readers sync.WaitGroup
			for _, n := range nodes[1:] {
				readers.Go(func() { checkReadsAtomic(ctx, t, &n.Map, keys, last) })
				readers.Go(func() { checkWatchAtomic(ctx, t, &n.Map, keys, last) })
			}
			for i := range 101 {
				value := strings.Repeat("x", tt.value) + fmt.Sprint(i)
				if i == 100 {
					value = last
				}
				err := nodes[0].Map.Edit(t.Context(), func(e *model.MapEdit[string]) error {
					for _, key := range keys {
						if err := e.Set(key, value); err != nil {
							return err
						}
					}
					return nil
				})
				fixture.Must(t, err)
			}
			readers.Wait()
		})
	}
}

// checkReadsAtomic reads the keys until they have the value last, and checks that their values are
// always equal.
func checkReadsAtomic(ctx context.Context, t *testing.T, m *model.Map[string], keys []string, last string) {
	for ; ctx.Err() == nil; time.Sleep(100 * time.Microsecond) { // sample often, to catch a partial edit
		all := m.GetAll(keys...)
		if len(all) == 0 {
			continue
		}
		for _, key := range keys {
			if all[key] != all[keys[0]] {
				t.Errorf("GetAll shows part of an edit: %s ends in %s, but %s ends in %s", keys[0], tail(all[keys[0]]), key, tail(all[key]))
				return
			}
		}
		if all[keys[0]] == last {
			return
		}
	}
	t.Error("the last value did not arrive")
}

// checkWatchAtomic is like checkReadsAtomic, for the states that a watch shows.
func checkWatchAtomic(ctx context.Context, t *testing.T, m *model.Map[string], keys []string, last string) {
	now := map[string]string{}
	for c := range m.Watch(ctx, model.WatchConfig{State: true}) {
		if now[c.Key] = c.Value; c.More {
			continue
		}
		for _, key := range keys {
			if now[key] != now[keys[0]] {
				t.Errorf("a watch shows part of an edit: the value ends in %s for %s, but in %s for %s", tail(now[keys[0]]), keys[0], tail(now[key]), key)
				return
			}
		}
		if now[keys[0]] == last {
			return
		}
	}
	t.Error("a watch has not shown the last value")
}

func tail(s string) string { return s[max(0, len(s)-4):] }

// A firewall is a proxy in front of a node. It can silently discard the traffic of its open
// connections, while new ones still work.
type firewall struct {
	addr string
	wg   sync.WaitGroup

	mu      sync.Mutex
	dropped chan struct{} // closed when the open connections are dropped
}

// newFirewall starts a firewall in front of a node that will listen at the address it returns.
func newFirewall(t *testing.T) (f *firewall, bind string) {
	t.Helper()
	tcp, udp := listenBoth(t)
	f, bind = &firewall{addr: tcp.Addr().String(), dropped: make(chan struct{})}, vacantAddr(t)
	f.wg.Go(func() { forwardPackets(udp, bind) })
	f.wg.Go(func() { f.accept(tcp, bind) })
	t.Cleanup(func() {
		_, _ = tcp.Close(), udp.Close()
		f.drop()
		f.wg.Wait()
	})
	return f, bind
}

func (f *firewall) accept(tcp net.Listener, to string) {
	for {
		near, err := tcp.Accept()
		if err != nil {
			return
		}
		far, err := net.Dial("tcp", to)
		if err != nil {
			_ = near.Close()
			continue
		}
		f.mu.Lock()
		dropped := f.dropped
		f.mu.Unlock()
		f.wg.Go(func() { forwardStream(near, far, dropped) })
		f.wg.Go(func() { forwardStream(far, near, dropped) })
	}
}

// forwardStream copies bytes between two connections. Once dropped is closed it discards them, and
// keeps both connections open for as long as the sender does.
func forwardStream(to, from net.Conn, dropped chan struct{}) {
	defer from.Close()
	buf := make([]byte, 1<<16)
	for {
		n, err := from.Read(buf)
		select {
		case <-dropped:
		default:
			if _, werr := to.Write(buf[:n]); err != nil || werr != nil {
				_ = to.Close()
				return
			}
		}
		if err != nil {
			return
		}
	}
}

// drop discards all further traffic on the connections that are open now.
func (f *firewall) drop() {
	f.mu.Lock()
	defer f.mu.Unlock()
	close(f.dropped)
	f.dropped = make(chan struct{})
}
