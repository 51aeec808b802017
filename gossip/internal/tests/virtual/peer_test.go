package virtual

import (
	"context"
	"fmt"
	"math/rand"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// The defaults of gossip.Config.
const (
	defaultCluster     = "scuttlebutt"
	defaultMaxUpdate   = 1 << 20
	defaultMaxDatagram = 1200
	defaultJoinTimeout = 5 * time.Second
	defaultRemoveAfter = 10 * time.Minute
)

// codec is that of nodes with the default cluster name.
var codec = wire.New(defaultCluster)

// fakePeer is a node with a map in space "s" whose clock is wrong: the engine of a
// node on a network in memory, behind a loop of its own.
type fakePeer struct {
	net   *memnet.Endpoint
	skew  time.Duration
	timer *time.Timer

	mu     sync.Mutex
	engine *engine.Engine
	m      model.Map[string]
}

// startFakePeer starts a puppet that gossips with peers; it ends with the test. It knows so many
// formats of messages, 0: all.
func startFakePeer(t *testing.T, net *memnet.Network, name string, skew time.Duration, formats int, peers ...string) *fakePeer {
	t.Helper()
	endpoint, err := net.Join(name)
	fixture.Must(t, err)
	p := &fakePeer{net: endpoint, skew: skew}
	p.engine, err = engine.New(p.now(), engine.Config{
		Self:    clock.Replica{Node: name, Epoch: uint64(p.now().UnixMilli())},
		Cluster: defaultCluster, Codec: codec, Rand: rand.New(rand.NewSource(1)), Formats: formats,
	})
	if err == nil {
		err = p.engine.Attach("s", &p.m)
	}
	fixture.Must(t, err)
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
func (p *fakePeer) now() time.Time { return time.Now().Add(p.skew) }

func (p *fakePeer) run(done chan<- struct{}) {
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
func (p *fakePeer) do(f func(now time.Time) (engine.Output, error)) error {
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

func (p *fakePeer) set(key, value string) error {
	return p.do(func(now time.Time) (engine.Output, error) {
		return p.engine.Write(now, "s", []model.Draft{{Key: []byte(key), Value: []byte(value)}})
	})
}

func (p *fakePeer) vector() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.engine.Vector().String()
}

// forgedMessage is a message to a node that claims to come from another, with updates of
// a replica that follow version from.
func forgedMessage(to *fixture.Node, sender, writer clock.Replica, from clock.Version, updates ...*model.Update) []byte {
	b := engine.Batch{Replica: writer, From: from, Through: from + clock.Version(len(updates)), Updates: updates}
	for i, u := range updates {
		u.Dot = clock.Dot{Replica: writer, Version: from + clock.Version(i) + 1}
	}
	return codec.Encode(&engine.Message{
		Kind: engine.Push, From: sender, To: to.Status().Self.Epoch, Exchange: 1, HLC: clock.TimestampOf(time.Now()),
		MaxUpdate: uint32(defaultMaxUpdate), Batches: []engine.Batch{b},
	})
}

// forgedUpdate is an update of space "s" to be forged, of this time.
func forgedUpdate(at time.Time, key, value string) *model.Update {
	return &model.Update{Time: clock.TimestampOf(at), Space: "s", Key: []byte(key), Value: []byte(value)}
}

// stranger is the replica that forged messages come from.
var stranger = clock.Replica{Node: "stranger", Epoch: 1}

// nodeNames returns "a", "b", … .
func nodeNames(n int) []string {
	var list []string
	for i := range n {
		list = append(list, fmt.Sprintf("%c", 'a'+i))
	}
	return list
}

// canceled returns a context that is already canceled.
func canceled() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}
