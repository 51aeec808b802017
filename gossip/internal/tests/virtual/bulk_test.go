//go:build long || race

package virtual

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A bulkPath is a cluster's data, and the path over which a new node fetches it.
type bulkPath struct {
	peers, keys, valueSize int
	bitsPerSecond          int64
	rtt                    time.Duration
}

// prepare starts the cluster. If aged is set, it has collected a tombstone. If dir is not empty, the
// new node has been a member before, and has the deleted key there.
func (p bulkPath) prepare(t *testing.T, aged bool, dir string) *memnet.Network {
	net := memnet.New(memnet.Config{})
	var old *fixture.Node
	for i := range p.peers {
		name := fmt.Sprint("old", i)
		old = fixture.Start(t, net, name, fixture.NoReserve, func(c *gossip.Config) { c.Flow = gossip.FlowOff })
		net.SetLink(name, "new", memnet.Faults{MinDelay: p.rtt / 2})
		net.SetLink("new", name, memnet.Faults{MinDelay: p.rtt / 2})
	}
	if aged {
		old.Set(t, "deleted", "")
	}
	if dir != "" {
		n := fixture.Start(t, net, "new", fixture.Dir(dir))
		fixture.Eventually(t, time.Minute, "the key has arrived", n.Has("deleted", ""))
		fixture.Must(t, n.Leave(t.Context()))
	}
	value := strings.Repeat("v", p.valueSize)
	for i := range p.keys {
		if old.Set(t, fmt.Sprint(i), value); aged && i == p.keys/2 {
			old.Delete(t, "deleted")
		}
	}
	time.Sleep(time.Minute)
	if got := old.Status().Stats.Collected; aged != (got > 0) {
		t.Fatalf("%d tombstones were collected; aged is %t", got, aged)
	}
	net.SetBandwidth("new", p.bitsPerSecond)
	return net
}

// join returns how long a new node takes until it is synced, and the bytes sent to it until shortly
// after that.
func (p bulkPath) join(t *testing.T, net *memnet.Network, opts ...fixture.Option) (took time.Duration, bytes int64) {
	var sent atomic.Int64
	net.Tap(func(_, to string, _ transport.Channel, msg []byte) {
		if to == "new" {
			sent.Add(int64(len(msg)))
		}
	})
	begin := time.Now()
	n := fixture.Start(t, net, "new", opts...)
	fixture.Must(t, n.Synced(t.Context()))
	if took = time.Since(begin); !fixture.HaveLen(p.keys, n)() || !n.Status().Clean {
		t.Errorf("the new node is synced after %v, but lacks keys or is dirty", took)
	}
	time.Sleep(10 * time.Second)
	return took, sent.Load()
}

// A catch-up continues soon after its link has broken with updates in flight.
func TestBulkTransferAfterBrokenLink(t *testing.T) {
	p := bulkPath{1, 200, 10_000, 2e6, 50 * time.Millisecond}
	for _, aged := range []bool{false, true} {
		bubble.Test(t, func(t *testing.T) {
			net := p.prepare(t, aged, "")
			time.AfterFunc(3*time.Second, func() {
				net.Partition([]string{"new"})
				net.Heal()
			})
			if took, bytes := p.join(t, net); took > 12*time.Second || bytes > 2_500_000 {
				t.Errorf("aged=%t: got %d bytes in %v, want at most 2,500,000 in 12s", aged, bytes, took)
			}
		})
	}
}

// A new node fetches from its own zone, even if another zone answers sooner. It fetches from another zone
// if its own lacks the data too.
func TestBulkTransferPrefersLocalZone(t *testing.T) {
	const keys, size = 100, 10_000
	for _, localHasData := range []bool{true, false} {
		bubble.Test(t, func(t *testing.T) {
			net := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond}})
			net.SetLink("near", "new", memnet.Faults{MinDelay: 30 * time.Millisecond})
			zone := func(name string) fixture.Option { return func(c *gossip.Config) { c.Zone = name } }
			far := fixture.Start(t, net, "far", zone("b"))
			for i := range keys {
				far.Set(t, fmt.Sprint(i), strings.Repeat("v", size))
			}
			near := fixture.Start(t, net, "near", zone("a"))
			if localHasData {
				fixture.Eventually(t, time.Minute, "the zone has the data", fixture.HaveLen(keys, near))
			}
			var crossed atomic.Int64
			net.Tap(func(from, to string, _ transport.Channel, msg []byte) {
				if from == "far" && to == "new" {
					crossed.Add(int64(len(msg)))
				}
			})
			n := fixture.Start(t, net, "new", zone("a"))
			fixture.Eventually(t, 2*time.Second, "both nodes have the data", fixture.HaveLen(keys, n, near))
			if got := crossed.Load(); localHasData && got > size {
				t.Errorf("the other zone sent %d bytes to the new node, want at most %d", got, size)
			}
		})
	}
}

// A transfer ends even if each update takes longer than a catch-up is willing to wait at first.
func TestBulkTransferOfVerySlowUpdates(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		p := bulkPath{1, 3, 400_000, 64e3, 50 * time.Millisecond} // 50 s for each
		net := p.prepare(t, true, "")
		n := fixture.Start(t, net, "new")
		fixture.Eventually(t, 6*time.Minute, "the new node has all keys", fixture.HaveLen(p.keys, n))
	})
}
