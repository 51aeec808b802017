//go:build long

package virtual

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// An uploadCluster has a node that tries to write at twice the rate of a slow line. Its nodes are named by index.
type uploadCluster struct {
	*gossiptest.Cluster
	maps []model.Map[[]byte]
}

// uploadsPerMinute is how many uploads the slow line carries.
const uploadsPerMinute = 40

// startUploads gives the named node a slow line, and makes node 0 write.
func startUploads(t *testing.T, nodes int, cfg gossip.Config, slow string) uploadCluster {
	const size = 24_000
	c := uploadCluster{
		Cluster: gossiptest.StartWith(t, func(string) gossip.Config { return cfg }),
		maps:    make([]model.Map[[]byte], nodes),
	}
	for i := range nodes {
		fixture.Must(t, c.Join(fmt.Sprint(i)).Attach("uploads", &c.maps[i]))
	}
	c.Network.SetBandwidth(slow, 8*size*uploadsPerMinute/60)
	ctx := t.Context()
	go func() {
		for i := 0; ctx.Err() == nil; i++ { // a failed write shows as missing progress
			c.maps[0].Set(ctx, fmt.Sprint(i), make([]byte, size))
			c.maps[0].Set(ctx, "latest", fmt.Append(nil, i))
			select {
			case <-time.After(time.Minute / uploadsPerMinute / 2):
			case <-ctx.Done():
			}
		}
	}()
	time.Sleep(3 * time.Minute)
	return c
}

func TestOverloadedLineDelivers(t *testing.T) {
	for name, cfg := range map[string]gossip.Config{"on": {}, "off": {Flow: gossip.FlowOff}} {
		for _, nodes := range []int{2, 3, 5} {
			t.Run(fmt.Sprintf("flow %s with %d nodes", name, nodes), func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					const minutes = 4
					c := startUploads(t, nodes, cfg, "0")
					before := c.maps[1].Len()
					time.Sleep(minutes * time.Minute)
					possible := minutes * uploadsPerMinute / (nodes - 1)
					if got := c.maps[1].Len() - before; got < possible*2/3 {
						t.Errorf("%d keys arrived, want two thirds of %d", got, possible)
					}
				})
			})
		}
	}
}

func TestWriterSlowsDownToItsLine(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startUploads(t, 3, gossip.Config{}, "0")
		for range 60 {
			time.Sleep(time.Second)
			behind := c.maps[0].Len() - c.maps[1].Len()
			if clean := c.Node("1").Status().Clean; behind > 15 || !clean {
				t.Fatalf("the peer lacks %d keys with clean = %t, want at most 15 and clean", behind, clean)
			}
		}
		c.Partition([]string{"0"}, []string{"1", "2"})
		before := c.maps[0].Len()
		time.Sleep(time.Minute)
		if got := c.maps[0].Len() - before; got < uploadsPerMinute {
			t.Errorf("wrote %d keys in a minute without peers, want at least %d", got, uploadsPerMinute)
		}
	})
}

func TestOneSlowLineDoesNotLimitOtherWriters(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startUploads(t, 3, gossip.Config{}, "2")
		if got, want := c.maps[1].Len(), 3*2*uploadsPerMinute; got < want {
			t.Errorf("the fast peer has %d keys, want %d", got, want)
		}
	})
}

func TestHealthyNodesConfirmBesideSlowWriter(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startUploads(t, 3, gossip.Config{Flow: gossip.FlowOff}, "0")
		fixture.Eventually(t, time.Minute, "node 1 has open holes", func() bool { return !c.Node("1").Status().Clean })
		for i, size := range []int{10, 10, 600_000, 600_000} { // the large values need exchanges
			writer, reader := 1+i%2, 2-i%2
			node := c.Node(fmt.Sprint(writer))
			key := fmt.Sprint("order ", i)
			fixture.Must(t, c.maps[writer].Set(t.Context(), key, make([]byte, size)))
			fixture.Must(t, node.Confirm(within(t, 25*time.Second), gossip.Majority))
			fixture.Must(t, c.Node(fmt.Sprint(reader)).Await(within(t, time.Second), node.Token()))
			if _, ok := c.maps[reader].Get(key); !ok {
				t.Errorf("node %d lacks %q after Await", reader, key)
			}
		}
	})
}

func TestBurstOfSmallWritesIsNotResent(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const keys = 8000
		c := gossiptest.StartWith(t, func(string) gossip.Config { return gossip.Config{Flow: gossip.FlowOff} }, "a", "b", "c")
		var m model.Map[[]byte]
		fixture.Must(t, c.Node("a").Attach("s", &m))
		c.Network.SetBandwidth("a", 64_000)
		for i := range keys {
			fixture.Must(t, m.Set(t.Context(), fmt.Sprint(i), make([]byte, 40)))
		}
		fixture.Must(t, c.Node("a").Confirm(within(t, 5*time.Minute), gossip.All))
		if sent := c.Node("a").Status().Stats.UpdatesSent; sent > 4*keys {
			t.Errorf("exchanges sent %d updates, want at most two copies of %d for each peer", sent, keys)
		}
	})
}
