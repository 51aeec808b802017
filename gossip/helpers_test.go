package gossip

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"math/rand"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/signing"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// peer is a node with one map, on a network in memory.
type peer struct {
	*Node
	m model.Map[string]
}

// startOn starts a node on net, with a map in space "s", closed when the test
// ends. It must run inside a synctest bubble.
func startOn(t *testing.T, net *memnet.Network, name string, change ...func(*Config)) *peer {
	t.Helper()
	p := &peer{Node: startBare(t, net, name, change...)}
	if err := p.Attach("s", &p.m); err != nil {
		t.Fatal(err)
	}
	return p
}

func startBare(t *testing.T, net *memnet.Network, name string, change ...func(*Config)) *Node {
	t.Helper()
	endpoint, err := net.Join(name)
	if err != nil {
		t.Fatal(err)
	}
	cfg := Config{Name: name, Transport: endpoint, Seed: int64(len(name)) + int64(name[len(name)-1])}
	for _, f := range change {
		f(&cfg)
	}
	n, err := Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() }) // the test may have closed it
	return n
}

// eventually waits, in the bubble's time, until ok; the test fails after limit.
func eventually(t *testing.T, limit time.Duration, what string, ok func() bool) {
	t.Helper()
	for end := time.Now().Add(limit); ; time.Sleep(10 * time.Millisecond) { // virtual time
		synctest.Wait()
		if ok() {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("not within %v: %s", limit, what)
		}
	}
}

func set(t *testing.T, m *model.Map[string], key, value string) {
	t.Helper()
	if err := m.Set(context.Background(), key, value); err != nil {
		t.Fatalf("Set(%q): %v", key, err)
	}
}

// has returns a condition: the map shows value for key; an empty value means
// that the key is absent.
func has(m *model.Map[string], key, value string) func() bool {
	return func() bool {
		v, ok := m.Get(key)
		return v == value && ok == (value != "")
	}
}

// codec is that of nodes with the default cluster name.
var codec = wire.New(Config{}.withDefaults().Cluster)

// puppet is a node with a map in space "s" whose clock is wrong: the engine of a
// node on a network in memory, behind a loop of its own.
type puppet struct {
	net   *memnet.Endpoint
	skew  time.Duration
	timer *time.Timer

	mu     sync.Mutex
	engine *engine.Engine
	m      model.Map[string]
}

// startPuppet starts a puppet that gossips with peers; it ends with the test. It knows so many
// formats of messages, 0: all.
func startPuppet(t *testing.T, net *memnet.Network, name string, skew time.Duration, formats int, peers ...string) *puppet {
	t.Helper()
	endpoint, err := net.Join(name)
	if err != nil {
		t.Fatal(err)
	}
	p := &puppet{net: endpoint, skew: skew}
	p.engine, err = engine.New(p.now(), engine.Config{
		Self:    clock.Replica{Node: name, Epoch: uint64(p.now().UnixMilli())},
		Cluster: Config{}.withDefaults().Cluster, Codec: codec, Rand: rand.New(rand.NewSource(1)), Formats: formats,
	})
	if err == nil {
		err = p.engine.Attach("s", &p.m)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, peer := range peers {
		p.engine.SetPeer(p.now(), peer, engine.PeerAlive)
	}
	p.timer = time.NewTimer(0)
	done := make(chan struct{})
	go p.run(done)
	t.Cleanup(func() {
		_ = endpoint.Close(canceled())
		<-done
	})
	return p
}

// now is what the puppet's clock shows.
func (p *puppet) now() time.Time { return time.Now().Add(p.skew) }

func (p *puppet) run(done chan<- struct{}) {
	defer close(done)
	for {
		select {
		case packet, ok := <-p.net.Receive():
			if !ok {
				return
			}
			if m, err := codec.Decode(packet.Bytes); err == nil {
				_ = p.do(func(now time.Time) (engine.Output, error) { return p.engine.Step(now, m) })
			}
		case <-p.timer.C:
			_ = p.do(func(now time.Time) (engine.Output, error) { return p.engine.Tick(now), nil })
		}
	}
}

// do calls the engine and sends what it wants sent.
func (p *puppet) do(f func(now time.Time) (engine.Output, error)) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	out, err := f(p.now())
	for _, e := range out.Send {
		ch := transport.Datagram
		if e.Stream {
			ch = transport.Stream
		}
		_ = p.net.Send(e.To, ch, codec.Encode(e.Message))
	}
	p.timer.Reset(p.engine.Next().Sub(p.now()))
	return err
}

func (p *puppet) set(key, value string) error {
	return p.do(func(now time.Time) (engine.Output, error) {
		return p.engine.Write(now, "s", []model.Draft{{Key: []byte(key), Value: []byte(value)}})
	})
}

func (p *puppet) vector() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.engine.Vector().String()
}

// scrape returns all samples by their name in the text format.
func scrape(t *testing.T, registry *prometheus.Registry) map[string]float64 {
	t.Helper()
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	samples := map[string]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			var labels []string
			for _, l := range m.GetLabel() {
				labels = append(labels, fmt.Sprintf("%s=%q", l.GetName(), l.GetValue()))
			}
			name := fmt.Sprintf("%s{%s}", f.GetName(), strings.Join(labels, ","))
			switch {
			case m.GetHistogram() != nil:
				samples[strings.Replace(name, "{", "_count{", 1)] = float64(m.GetHistogram().GetSampleCount())
			case m.GetCounter() != nil:
				samples[name] = m.GetCounter().GetValue()
			default:
				samples[name] = m.GetGauge().GetValue()
			}
		}
	}
	return samples
}

func attach(t *testing.T, n *Node, space string, h model.Handle) {
	t.Helper()
	if err := n.Attach(space, h); err != nil {
		t.Fatal(err)
	}
}

// agree returns a condition: all nodes are clean, know the same, and show the same.
func agree(peers ...*peer) func() bool {
	return func() bool {
		first := peers[0].Status()
		for _, p := range peers {
			s := p.Status()
			if !s.Clean || s.Vector.String() != first.Vector.String() || fmt.Sprint(s.Spaces) != fmt.Sprint(first.Spaces) {
				return false
			}
		}
		return true
	}
}

// keyOf returns the key of a node in tests.
func keyOf(node string) ed25519.PrivateKey {
	seed := make([]byte, ed25519.SeedSize)
	copy(seed, node)
	return ed25519.NewKeyFromSeed(seed)
}

// verifies is a Config.Verify that knows the key of every node.
func verifies(node string, message, signature []byte) error {
	if !ed25519.Verify(keyOf(node).Public().(ed25519.PublicKey), message, signature) {
		return signing.ErrSignature
	}
	return nil
}

// signed makes a node sign, and demand signatures.
func signed(c *Config) { c.Sign, c.Verify = signing.Key(keyOf(c.Name)), verifies }

var (
	feeds   = SyncConfig{WriteOnly: true, Live: true}
	follows = SyncConfig{ReadOnly: true, Live: true}
)

// loners starts nodes that have no network in common.
func loners(t *testing.T, names ...string) []*peer {
	t.Helper()
	all := make([]*peer, len(names))
	for i, name := range names {
		all[i] = startOn(t, memnet.New(memnet.Config{}), name, func(c *Config) { c.ReportInterval, c.RemoveAfter = time.Second, time.Minute })
	}
	return all
}

// meet begins a Sync with the same options at either end of a pipe. It returns a channel with both
// results, and a function that cuts the pipe.
func meet(t *testing.T, ctx context.Context, a, b *peer, cfg SyncConfig) (errs <-chan error, cut func()) {
	t.Helper()
	return connect(ctx, a, cfg, b, cfg, 0)
}

// connect begins a Sync at either end of a pipe, from which b reads at most perSecond bytes per second;
// 0: no limit. It returns a channel with both results, and a function that cuts the pipe.
func connect(ctx context.Context, a *peer, cfgA SyncConfig, b *peer, cfgB SyncConfig, perSecond int) (errs <-chan error, cut func()) {
	here, there := net.Pipe()
	end := there
	if perSecond > 0 {
		end = slowly{there, perSecond}
	}
	all := make(chan error, 2)
	go func() { all <- a.Sync(ctx, here, cfgA) }()
	go func() { all <- b.Sync(ctx, end, cfgB) }()
	return all, func() { _, _ = here.Close(), there.Close() }
}

// slowly reads at most so many bytes per second.
type slowly struct {
	net.Conn
	perSecond int
}

func (s slowly) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b[:min(len(b), s.perSecond/10)])
	time.Sleep(time.Second / 10) // virtual time
	return n, err
}

// stopped is both, for a Sync whose context was cancelled.
func stopped(t *testing.T, errs <-chan error) {
	t.Helper()
	for range 2 {
		if err := <-errs; err != nil && !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	}
}

// oneWay begins a live Sync in one direction, and waits until to has what from had. end stops it.
func oneWay(t *testing.T, from, to *peer) (end func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	synced := make(chan bool)
	cfg := follows
	cfg.InSync = func() { close(synced) }
	errs, _ := connect(ctx, from, feeds, to, cfg, 0)
	select {
	case <-synced:
	case <-time.After(time.Minute):
		t.Fatal("never in sync")
	}
	return func() {
		cancel()
		stopped(t, errs)
	}
}

// remove deletes keys.
func remove(t *testing.T, m *model.Map[string], keys ...string) {
	t.Helper()
	for _, key := range keys {
		if err := m.Delete(t.Context(), key); err != nil {
			t.Fatal(err)
		}
	}
}

// dead counts the tombstones on nodes.
func dead(all ...*peer) (n int) {
	for _, p := range all {
		n += p.Status().Spaces[0].Tombstones
	}
	return n
}

// waiting returns how many bytes wait to be written.
func (q *parcels) waiting() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.bytes
}

// overwrite writes 50 MB to the same 100 keys, and checks that slow streams do not hold that up. It
// returns a check that a node has the last value.
func overwrite(t *testing.T, p *peer) (arrived func(*peer) func() bool) {
	t.Helper()
	value := strings.Repeat("v", 10_000)
	begin := time.Now()
	for i := range 5000 {
		set(t, &p.m, fmt.Sprint(i%100), fmt.Sprint(value, i))
		if i%100 == 0 {
			time.Sleep(time.Millisecond) // virtual time
		}
	}
	if took := time.Since(begin); took > time.Second {
		t.Errorf("writers took %v", took)
	}
	return func(p *peer) func() bool { return has(&p.m, "99", value+"4999") }
}
