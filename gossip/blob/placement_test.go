//go:build long || race

package blob_test

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// inZones puts each node in the zone that is named like its first letter.
func inZones(cfg *gossip.Config) { cfg.Zone = cfg.Name[:1] }

func TestCopiesSpanZones(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.options = []fixture.Option{inZones}
		east, west := c.startMany("e", 4), c.startMany("w", 1)
		for i := range byte(5) {
			ref := east[0].put(fmt.Sprint(i), content(i, 100), 2)
			c.wantHolders(content(i, 100), withUploader("e0", east[0].node.OwnersAcrossZones(string(ref.Hash[:]), 2))...)
			east[1].mustRead(ref, content(i, 100))
		}
		wantError(t, "MakeRoom in the only store of a zone", west[0].MakeRoom(t.Context()), blob.ErrFull)
		west[0].crash()
		next := c.start("w1")
		if time.Sleep(repairTime); next.Status().Blobs != 5 {
			t.Errorf("the zone's new store has %d of 5 blobs", next.Status().Blobs)
		}
	})
}

// traffic counts the bytes that nodes send in answer to calls.
type traffic struct {
	mu         sync.Mutex
	sent       map[string]int
	crossZones int
}

func (tr *traffic) use(cfg *gossip.Config) {
	fixture.Calls{PerByte: time.Microsecond, OnRead: func(from string, n int) {
		tr.mu.Lock()
		defer tr.mu.Unlock()
		if tr.sent[from] += n; from[0] != cfg.Name[0] {
			tr.crossZones += n
		}
	}}.Use(cfg)
}

// take returns the counts since the last call.
func (tr *traffic) take() (sent map[string]int, crossZones int) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	sent, crossZones, tr.sent, tr.crossZones = tr.sent, tr.crossZones, map[string]int{}, 0
	return sent, crossZones
}

// A zone with an owner reads from it, and any other zone fetches the blob only once.
func TestReadersPreferTheirZone(t *testing.T) {
	const size = 100_000
	inCluster(t, func(t *testing.T, c *cluster) {
		tr, data := &traffic{sent: map[string]int{}}, content(1, size)
		c.options = []fixture.Option{tr.use, inZones}
		c.startMany("w", 3)
		ref := c.startMany("e", 3)[0].put("x", data, 2)
		c.startMany("s", 3)
		tr.take()
		for _, p := range c.procs {
			p.mustRead(ref, data)
		}
		if _, got := tr.take(); got/size != 1 {
			t.Errorf("%d bytes have crossed zones, want one copy of %d", got, size)
		}
	})
}

func TestStoresBehindNAT(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.options = []fixture.Option{fixture.Calls{Silent: []string{"edge0", "edge1", "edge2", "edge3"}}.Use}
		a, b, edges := c.start("a"), c.start("b"), c.startMany("edge", 4)
		for round, limit := range []time.Duration{3 * time.Second, 200 * time.Millisecond} {
			began := time.Now()
			for i := range 8 {
				data := content(byte(8*round+i), 100)
				b.mustRead(a.put(fmt.Sprint(round, i), data, 1), data)
			}
			if took := time.Since(began); took > limit {
				t.Errorf("round %d took %v of virtual time, want at most %v", round, took, limit)
			}
			time.Sleep(time.Minute)
		}

		data := owned(99, 2*mib+1, "edge0", "a", "b")
		ref := edges[0].put("from the edge", data, 1)
		c.wantHolders(data, "a", "edge0") // no other node could read the uploader's copy
		edges[1].mustRead(ref, data)
		fixture.Must(t, a.node.Decommission(within(t, 3*time.Second)))
		b.mustRead(ref, data)
	})
}

// A store that is merely far away is used if no other will do.
func TestSlowDials(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		c.options = []fixture.Option{fixture.Calls{PerDial: 3 * time.Second}.Use}
		all, data := c.startMany("n", 2), content(1, 100)
		ref := all[0].put("x", data, 2)
		c.start("reader").mustRead(ref, data)
	})
}

// slowCaller takes three seconds to open a call, until recovered is closed.
type slowCaller struct {
	*memnet.Endpoint
	recovered chan struct{}
}

func (c slowCaller) Call(ctx context.Context, member string) (net.Conn, error) {
	select {
	case <-ctx.Done():
	case <-c.recovered:
	case <-time.After(3 * time.Second):
	}
	return c.Endpoint.Call(ctx, member)
}

// A Put does not wait for a store that is known to be slow, even if that store owns the blob.
func TestPutAvoidsSlowStore(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		recovered := make(chan struct{})
		c.options = []fixture.Option{func(cfg *gossip.Config) { cfg.Transport = slowCaller{cfg.Transport.(*memnet.Endpoint), recovered} }}
		a, _ := c.start("a"), c.start("slow")
		c.awaitStores()
		a.put("on both", content(1, 100), 2)

		data, began := owned(2, 100, "slow", "a"), time.Now()
		a.put("on one", data, 1)
		if took := time.Since(began); took > time.Second {
			t.Errorf("Put took %v of virtual time, want at most 1s", took)
		}
		c.wantHolders(data, "a")

		close(recovered)
		synctest.Wait()
		data = owned(3, 100, "slow", "a")
		a.put("after the recovery", data, 1)
		c.wantHolders(data, "a", "slow")
	})
}

// Making room fetches an inventory once, not once for each copy or each Put.
func TestEvictionsShareOnePass(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		tr := &traffic{sent: map[string]int{}}
		c.options = []fixture.Option{tr.use}
		a, b := c.start("a"), c.start("b", maxBytes(40*42))
		for i := range byte(40) {
			b.mustRead(a.put(fmt.Sprint(i), content(i, 10), 1), content(i, 10))
		}
		b.awaitPin("39")
		tr.take()
		for i := range byte(10) {
			b.put(fmt.Sprint("new", i), owned(100+i, 52, "b", "a"), 1)
		}
		if sent, _ := tr.take(); sent["a"] > 2*40*40 {
			t.Errorf("a has sent %d bytes, want about one inventory of %d", sent["a"], 40*40)
		}
	})
}
