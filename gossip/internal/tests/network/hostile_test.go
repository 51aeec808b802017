//go:build long || race

package network

import (
	"bytes"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
)

// A slowClient sends prefix at once, and then the bytes of repeated in a loop, one per second.
type slowClient struct{ prefix, repeated string }

// startSlowClients keeps perNode slow connections open to each node until the test ends. It reopens
// those that the node closes.
func startSlowClients(t *testing.T, c *cluster, perNode int, kinds []slowClient) {
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	for _, n := range c.nodes {
		addr := n.Addr()
		for k := range perNode {
			wg.Go(func() {
				for kinds[k%len(kinds)].run(addr, t.Context().Done()) {
				}
			})
		}
	}
}

// run holds one connection until it fails. It returns false once done is closed.
func (s slowClient) run(addr string, done <-chan struct{}) bool {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	c, err := net.Dial("tcp", addr)
	if err == nil {
		defer c.Close()
		_, err = c.Write([]byte(s.prefix))
	}
	for i := 0; ; i++ {
		select {
		case <-tick.C:
		case <-done:
			return false
		}
		if err != nil {
			return true
		}
		_, err = c.Write([]byte{s.repeated[i%len(s.repeated)]})
	}
}

func testMemberThatDoesNotRead(t *testing.T) {
	const (
		value   = 5 << 20 // more than the kernel buffers
		waiting = 8 << 20 // room for one such value
	)
	c := startCluster(t, 3, func(cfg *swim.Config) { cfg.SendBytes = waiting })
	c.nodes[0].Set(t, "large", strings.Repeat("v", value))
	c.written++
	testutil.Eventually(t, "all have the large value", fixture.HaveLen(1, c.nodes...))
	before, startHeap := c.converge(), fixture.LiveHeap()
	full := c.dropped("queue_full")
	failed := c.transportCount("drop_send_failed")

	cfg := swimConfig("deaf", c.nodes[0])
	cfg.Bind, cfg.Advertise = unreadAddr(t)
	var pause sync.Mutex
	requests := requestEverything(t, startSwim(t, cfg), "n0", &pause)
	testutil.Eventually(t, "a queue is full", func() bool {
		return c.dropped("queue_full") > full
	})
	// Allow for the queue, and for three copies of a message in flight: encoded, framed, and in
	// memberlist. Replies that are encoded and dropped during a collection would count as live, so the
	// requests pause for the measurement.
	pause.Lock()
	grown := fixture.LiveHeap() - startHeap
	pause.Unlock()
	if limit := int64(waiting + 3*value + 8<<20); grown > limit {
		t.Errorf("the heap grew by %d MiB, want at most %d", grown>>20, limit>>20)
	}
	c.checkHealthy(before)
	testutil.Eventually(t, "the queued messages are dropped", func() bool {
		return c.transportCount("drop_send_failed") >= failed+2
	})
	t.Logf("%d empty digests grew the heap by %d MiB", requests.Load(), grown>>20)
}

// unreadAddr returns the addresses for a member that answers probes but reads no stream. Packets to
// the advertised address are forwarded to the bind address. Connections are accepted and never
// read.
func unreadAddr(t *testing.T) (bind, advertise string) {
	t.Helper()
	tcp, udp := listenBoth(t)
	bind = vacantAddr(t) // second, so that the two ports differ
	var wg sync.WaitGroup
	wg.Go(func() { forwardPackets(udp, bind) })
	wg.Go(func() {
		var open []net.Conn
		for {
			c, err := tcp.Accept()
			if err != nil {
				break
			}
			_ = c.(*net.TCPConn).SetReadBuffer(4096)
			open = append(open, c)
		}
		for _, c := range open {
			_ = c.Close()
		}
	})
	t.Cleanup(func() {
		_ = udp.Close()
		_ = tcp.Close()
		wg.Wait()
	})
	return bind, tcp.Addr().String()
}

// every calls f at an interval until the test ends.
func every(t *testing.T, interval time.Duration, f func()) {
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				f()
			case <-t.Context().Done():
				return
			}
		}
	})
}

// requestEverything sends an empty digest to a node twice a second until the test ends, except while
// pause is locked. It returns a counter of the digests.
func requestEverything(t *testing.T, tr *swim.Transport, node string, pause *sync.Mutex) *atomic.Uint64 {
	codec, sent := wire.New("scuttlebutt"), new(atomic.Uint64)
	every(t, 500*time.Millisecond, func() {
		pause.Lock()
		defer pause.Unlock()
		_ = tr.Send(node, transport.Datagram, codec.Encode(&message.Message{
			Kind: message.Syn, From: clock.Replica{Node: "deaf", Epoch: 1}, Exchange: sent.Add(1),
			HLC: clock.TimestampOf(time.Now()), Credit: 1 << 30, Digest: message.Digest{Full: true, Base: 1},
		}))
	})
	return sent
}

// rateLimited is a transport that delivers at most 5,000 messages a second to its node.
type rateLimited struct {
	*swim.Transport
	ticks *time.Ticker
}

func readSlowly(c *gossip.Config) {
	c.Transport = &rateLimited{c.Transport.(*swim.Transport), time.NewTicker(200 * time.Microsecond)}
}

func (p *rateLimited) Next() (transport.Packet, bool) {
	<-p.ticks.C
	return p.Transport.Next()
}

// A member floods a node on both channels. Datagrams that do not fit in the receive queue are
// dropped and counted, and streams back up at the sender. All nodes keep working.
func TestFullReceiveQueue(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, func(cfg *swim.Config) { cfg.ReceiveQueue = 32 }, readSlowly)
	before := c.converge()
	flood := startSwim(t, swimConfig("flood", c.nodes[0]))
	msg := []byte(strings.Repeat("x", 1000))
	every(t, 2*time.Millisecond, func() {
		for range 100 { // a burst of three times the queue's size
			_ = flood.Send("n1", transport.Stream, bytes.Clone(msg))
			_ = flood.Send("n1", transport.Datagram, bytes.Clone(msg))
		}
	})
	testutil.Eventually(t, "the receive queue has overflowed, and the sender's stream queue is full", func() bool {
		return c.transportCount("drop_receive_queue_full") > 1000 &&
			flood.Counters()["drop_send_queue_full"] > 1000
	})
	c.checkHealthy(before)
	if n := c.dropped("malformed"); n == 0 {
		t.Error("no message of the flood was counted as malformed")
	}
	t.Logf("%v dropped on arrival, %v malformed", c.transportCount("drop_receive_queue_full"),
		c.dropped("malformed"))
}
