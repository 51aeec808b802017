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
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// member is a node and its map.
type member struct {
	*gossip.Node
	m *model.Map[string]
}

// mesh starts nodes that have links to each other, and whose rounds have become so rare
// that there are none any more: what comes comes over links.
func mesh(t *testing.T, n int, change func(i int, cfg *gossip.Config)) []member {
	t.Helper()
	var all []member
	for i := range n {
		cfg := gossip.Config{Name: fmt.Sprint("n", i), Interval: time.Hour}
		if i > 0 {
			cfg.Join = []string{all[0].Status().Addr}
		}
		if change != nil {
			change(i, &cfg)
		}
		node, m := start(t, cfg)
		all = append(all, member{node, m})
	}
	for _, x := range all {
		testutil.Eventually(t, "all have links to each other", func() bool { return x.Status().Links == n-1 })
	}
	quiet(t, all)
	return all
}

// quiet waits until there were no exchanges for so long that the next are much later.
func quiet(t *testing.T, all []member) {
	t.Helper()
	last, since := uint64(0), time.Now()
	testutil.Eventually(t, "rounds are rare", func() bool {
		begun := uint64(0)
		for _, x := range all {
			begun += x.Status().Stats.Exchanges.Started
		}
		if begun != last {
			last, since = begun, time.Now()
		}
		return time.Since(since) > 500*time.Millisecond
	})
}

// A write is on all nodes without a round, over real sockets.
func TestLive(t *testing.T) {
	t.Parallel()
	const nodes, writes = 8, 50
	all := mesh(t, nodes, func(_ int, cfg *gossip.Config) { cfg.MinInterval = time.Hour }) // no round, however slow the machine is
	for i := range writes {
		if err := all[i%nodes].m.Set(t.Context(), fmt.Sprint(i), "v"); err != nil {
			t.Fatal(err)
		}
	}
	applied := uint64(0)
	for _, x := range all {
		testutil.Eventually(t, "everything is everywhere", func() bool { return x.m.Len() == writes })
		applied += x.Status().Stats.LiveApplied
	}
	if want := uint64(writes * (nodes - 1)); applied < want*9/10 || applied > want { // a late round may bring some
		t.Errorf("%d updates came over links at once, want about %d", applied, want)
	}
}

// Without live updates there are no links, and rounds carry everything.
func TestRoundsOnly(t *testing.T) {
	t.Parallel()
	a, am := start(t, gossip.Config{Name: "a", RoundsOnly: true})
	b, bm := start(t, gossip.Config{Name: "b", Join: []string{a.Status().Addr}, RoundsOnly: true})
	if err := am.Set(t.Context(), "k", "v"); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "b has it", func() bool { return bm.Len() == 1 })
	for _, n := range []*gossip.Node{a, b} {
		if s := n.Status(); s.Links != 0 || s.Stats.LiveSent+s.Stats.LiveApplied != 0 {
			t.Errorf("%d links, %d updates sent at once, %d received", s.Links, s.Stats.LiveSent, s.Stats.LiveApplied)
		}
	}
}

// deaf is a transport whose node hears nothing while it is shut.
type deaf struct {
	*swim.Transport
	in   chan transport.Packet
	shut chan bool
}

func newDeaf(t *testing.T, cfg swim.Config) *deaf {
	tr, err := swim.Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	d := &deaf{Transport: tr, in: make(chan transport.Packet), shut: make(chan bool)}
	go func() {
		defer close(d.in)
		for {
			select {
			case is := <-d.shut:
				for is {
					is = <-d.shut
				}
			case p, ok := <-tr.Receive():
				if !ok {
					return
				}
				d.in <- p
			}
		}
	}()
	return d
}

func (d *deaf) Next() (transport.Packet, bool) {
	p, ok := <-d.in
	return p, ok
}

// A peer that does not read holds up nobody else, and gets all that it missed when it
// reads again; meanwhile what waits for it does not grow.
func TestLiveDeafPeer(t *testing.T) {
	t.Parallel()
	const writes, keys = 20_000, 1000
	all := mesh(t, 3, func(_ int, cfg *gossip.Config) { cfg.Flow = gossip.FlowOff })
	d := newDeaf(t, swim.Config{Name: "deaf", Cluster: "scuttlebutt", Bind: testutil.Loopback() + ":0", Key: []byte("0123456789abcdef"), Join: []string{all[0].Status().Addr}})
	node, err := gossip.Start(t.Context(), gossip.Config{Name: "deaf", Transport: d, Interval: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { node.Close() })
	var m model.Map[string]
	if err := node.Attach("s", &m); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "all have links to each other", func() bool { return all[0].Status().Links == 3 && node.Status().Links == 3 })
	d.shut <- true
	value := string(make([]byte, 200))
	for i := range writes {
		if err := all[0].m.Set(t.Context(), fmt.Sprint(i%keys), fmt.Sprint(i)+value); err != nil {
			t.Fatal(err)
		}
	}
	last := fmt.Sprint(writes-1) + value
	has := func(m *model.Map[string]) func() bool {
		return func() bool {
			v, _ := m.Get(fmt.Sprint((writes - 1) % keys))
			return v == last
		}
	}
	testutil.Eventually(t, "another has the last write", has(all[1].m))
	if has(&m)() {
		t.Error("the deaf one has it, too")
	}
	d.shut <- false
	testutil.Eventually(t, "the deaf one has it", has(&m))
	if s := node.Status(); s.Stats.LiveApplied > writes/2 {
		t.Errorf("%d updates came over links, of which most were superseded", s.Stats.LiveApplied)
	}
}

// A peer that dies holds up nobody; one that comes back under its name has everything.
func TestLivePeerDies(t *testing.T) {
	t.Parallel()
	all := mesh(t, 4, nil)
	addr := all[3].Status().Addr
	if err := all[3].Close(); err != nil {
		t.Fatal(err)
	}
	for i := range 20 {
		if err := all[i%3].m.Set(t.Context(), fmt.Sprint(i), "v"); err != nil {
			t.Fatal(err)
		}
	}
	for _, x := range all[:3] {
		testutil.Eventually(t, "the others have all", func() bool { return x.m.Len() == 20 })
	}
	_, again := start(t, gossip.Config{Name: "n3", Bind: addr, Interval: time.Hour, Join: []string{all[0].Status().Addr}})
	testutil.Eventually(t, "it is back and has all", func() bool { return again.Len() == 20 })
}

// From when on streams are refused rounds carry what is new, and soon, and what was under
// way when the links broke.
func TestStreamsRefused(t *testing.T) {
	t.Parallel()
	var all []member
	var seeds []string
	var refused atomic.Bool
	for _, name := range []string{"a", "b", "c"} {
		tr, err := swim.Start(t.Context(), swim.Config{
			Name: name, Cluster: "scuttlebutt", Bind: testutil.Loopback() + ":0", Join: seeds, Key: []byte("0123456789abcdef"),
			Cut: func(_, _ string, ch transport.Channel) bool { return ch == transport.Stream && refused.Load() },
		})
		if err != nil {
			t.Fatal(err)
		}
		seeds = append(seeds, tr.Addr())
		node, err := gossip.Start(t.Context(), gossip.Config{Name: name, Transport: tr, Interval: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { node.Close() })
		m := new(model.Map[string])
		if err := node.Attach("s", m); err != nil {
			t.Fatal(err)
		}
		all = append(all, member{node, m})
	}
	for _, x := range all {
		testutil.Eventually(t, "all have links to each other", func() bool { return x.Status().Links == 2 })
	}
	refused.Store(true)
	for i := range 30 {
		if err := all[i%3].m.Set(t.Context(), fmt.Sprint(i), "v"); err != nil {
			t.Fatal(err)
		}
	}
	for _, x := range all {
		testutil.Eventually(t, "everything is everywhere", func() bool { return x.m.Len() == 30 })
	}
	for _, x := range all {
		testutil.Eventually(t, "no link is left", func() bool {
			if err := x.m.Set(t.Context(), "last", "v"); err != nil { // a link breaks when something is sent
				t.Fatal(err)
			}
			return x.Status().Links == 0
		})
	}
}

// What an Edit writes shows at once on other nodes, in their watches and in what they read: over
// links, and in rounds, small and large.
func TestEditShowsAsAWhole(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name   string
		keys   int
		value  int // bytes
		change func(i int, cfg *gossip.Config)
	}{
		{"links", 20, 10, nil},
		{"links, more than most messages have", 20, 10_000, nil},
		{"rounds", 20, 10, func(_ int, cfg *gossip.Config) { cfg.RoundsOnly, cfg.Interval = true, 20*time.Millisecond }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			writer, others := startThree(t, tt.change)
			keys := make([]string, tt.keys)
			for i := range keys {
				keys[i] = fmt.Sprint("k", i)
			}
			last := strings.Repeat("x", tt.value) + "last"
			ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
			defer cancel()
			var readers sync.WaitGroup
			for _, m := range others {
				readers.Go(func() { readWhole(ctx, t, m, keys, last) })
				readers.Go(func() { watchWhole(ctx, t, m, keys, last) })
			}
			for i := range 101 {
				value := strings.Repeat("x", tt.value) + fmt.Sprint(i)
				if i == 100 {
					value = last
				}
				err := writer.Edit(t.Context(), func(e *model.MapEdit[string]) error {
					for _, key := range keys {
						if err := e.Set(key, value); err != nil {
							return err
						}
					}
					return nil
				})
				if err != nil {
					t.Fatal(err)
				}
			}
			readers.Wait()
		})
	}
}

// startThree returns the map of a node, and those of two others.
func startThree(t *testing.T, change func(i int, cfg *gossip.Config)) (*model.Map[string], []*model.Map[string]) {
	var all []*model.Map[string]
	var join []string
	for i := range 3 {
		cfg := gossip.Config{Name: fmt.Sprint("n", i), Join: join}
		if change != nil {
			change(i, &cfg)
		}
		node, m := start(t, cfg)
		join, all = []string{node.Status().Addr}, append(all, m)
	}
	return all[0], all[1:]
}

// readWhole reads keys until they have the last value: they always have the same.
func readWhole(ctx context.Context, t *testing.T, m *model.Map[string], keys []string, last string) {
	for ; ctx.Err() == nil; time.Sleep(100 * time.Microsecond) { // sample often, to catch a partial edit
		all := m.GetAll(keys...)
		if len(all) == 0 {
			continue
		}
		for _, key := range keys {
			if all[key] != all[keys[0]] {
				t.Errorf("%s is …%s, %s …%s", keys[0], tail(all[keys[0]]), key, tail(all[key]))
				return
			}
		}
		if all[keys[0]] == last {
			return
		}
	}
	t.Error("the last value has not come")
}

// watchWhole watches keys until they have the last value: they have the same at each moment.
func watchWhole(ctx context.Context, t *testing.T, m *model.Map[string], keys []string, last string) {
	now := map[string]string{}
	for c := range m.Watch(ctx, model.WatchConfig{State: true}) {
		if now[c.Key] = c.Value; c.More {
			continue
		}
		for _, key := range keys {
			if now[key] != now[keys[0]] {
				t.Errorf("a watch shows …%s for %s, …%s for %s", tail(now[keys[0]]), keys[0], tail(now[key]), key)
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

// firewall leads to a node. It can drop what goes over the connections that are open, and
// tells neither end; new ones go through.
type firewall struct {
	addr string
	wg   sync.WaitGroup

	mu      sync.Mutex
	dropped chan struct{} // closed when what is open now leads nowhere
}

// newFirewall starts a firewall in front of a node that will listen at the address it returns.
func newFirewall(t *testing.T) (f *firewall, bind string) {
	t.Helper()
	tcp, udp := listenBoth(t)
	f, bind = &firewall{addr: tcp.Addr().String(), dropped: make(chan struct{})}, vacantAddr(t)
	f.wg.Go(func() { f.packets(udp, bind) })
	f.wg.Go(func() { f.streams(tcp, bind) })
	t.Cleanup(func() {
		_, _ = tcp.Close(), udp.Close()
		f.drop()
		f.wg.Wait()
	})
	return f, bind
}

func (f *firewall) packets(udp net.PacketConn, to string) {
	addr, _ := net.ResolveUDPAddr("udp", to)
	buf := make([]byte, 1<<16)
	for {
		n, _, err := udp.ReadFrom(buf)
		if err != nil {
			return
		}
		_, _ = udp.WriteTo(buf[:n], addr)
	}
}

func (f *firewall) streams(tcp net.Listener, to string) {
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
		f.wg.Go(func() { carry(near, far, dropped) })
		f.wg.Go(func() { carry(far, near, dropped) })
	}
}

// carry takes bytes from one connection to another until they are dropped: from then on it
// reads them, and keeps both open for as long as the sender does.
func carry(to, from net.Conn, dropped chan struct{}) {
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

// drop has all connections that are open now lead nowhere.
func (f *firewall) drop() {
	f.mu.Lock()
	defer f.mu.Unlock()
	close(f.dropped)
	f.dropped = make(chan struct{})
}

// Writes arrive again soon after a firewall has begun to drop what goes over the open
// connections of two nodes, whichever of them writes.
func TestFirewallDropsLinks(t *testing.T) {
	t.Parallel()
	var nodes []*gossip.Node
	var maps []*model.Map[string]
	var walls []*firewall
	var seeds []string
	for _, name := range []string{"a", "b"} {
		wall, bind := newFirewall(t)
		tr, err := swim.Start(t.Context(), swim.Config{
			Name: name, Cluster: "scuttlebutt", Bind: bind, Advertise: wall.addr, Join: seeds,
			TCPTimeout: time.Second, // a tenth of the default
		})
		if err != nil {
			t.Fatal(err)
		}
		node, err := gossip.Start(context.Background(), gossip.Config{Name: name, Transport: tr})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { node.Close() })
		m := new(model.Map[string])
		if err := node.Attach("s", m); err != nil {
			t.Fatal(err)
		}
		nodes, maps, walls, seeds = append(nodes, node), append(maps, m), append(walls, wall), append(seeds, wall.addr)
	}
	for writer, reader := range []int{1, 0} {
		testutil.Eventually(t, "there are links", func() bool { return nodes[0].Status().Links == 1 && nodes[1].Status().Links == 1 })
		for _, w := range walls {
			w.drop()
		}
		key := nodes[writer].Status().Self.Node
		if err := maps[writer].Set(t.Context(), key, "v"); err != nil {
			t.Fatal(err)
		}
		testutil.Eventually(t, "the other node has what "+key+" wrote", func() bool { _, ok := maps[reader].Get(key); return ok })
	}
}
