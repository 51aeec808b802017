//go:build long

package virtual

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A cacheCluster has three nodes. The first writes a page to their cache every second, which expires after a minute.
type cacheCluster struct {
	t      *testing.T
	net    *memnet.Network
	nodes  [3]*fixture.Node
	caches [3]model.Map[[]byte]
	peaks  [3]int64 // the most bytes that each cache has retained
	pages  int
}

const (
	cachePageBytes = 20_000
	cacheLiveBytes = 60 * cachePageBytes
)

func startCacheCluster(t *testing.T, opts ...fixture.Option) *cacheCluster {
	c := &cacheCluster{t: t, net: memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: time.Millisecond}})}
	for i, name := range []string{"a", "b", "sick"} {
		c.nodes[i] = fixture.Start(t, c.net, name, opts...)
		fixture.Must(t, c.nodes[i].Attach("cache", &c.caches[i]))
		fixture.Must(t, c.nodes[i].Synced(t.Context()))
	}
	return c
}

func (c *cacheCluster) run(d time.Duration) {
	for range d / time.Second {
		c.pages++
		fixture.Must(c.t, c.caches[0].SetTTL(c.t.Context(), fmt.Sprint("page", c.pages), make([]byte, cachePageBytes), time.Minute))
		time.Sleep(time.Second)
		for i, n := range c.nodes {
			c.peaks[i] = max(c.peaks[i], retainedBytes(n.Node))
		}
	}
}

func retainedBytes(n *gossip.Node) (sum int64) {
	for _, s := range n.Status().Spaces {
		sum += s.Bytes
	}
	return sum
}

// Whatever is wrong with one member, the others drop their dead data. That member loses no write, and learns of the
// deletes that it has missed.
func TestDeadDataIsNotKeptForOneMember(t *testing.T) {
	lost := memnet.Faults{Loss: 1, Streams: true}
	for _, tt := range []struct {
		name  string
		lasts time.Duration
		fault func(*memnet.Network)
	}{
		{"failed", 6 * time.Minute, func(net *memnet.Network) { net.Partition([]string{"sick"}) }},
		{"slow", 30 * time.Minute, func(net *memnet.Network) { net.SetBandwidth("sick", 8*cachePageBytes/2) }},
		{"mute", 6 * time.Minute, func(net *memnet.Network) {
			net.SetLink("sick", "a", lost)
			net.SetLink("sick", "b", lost)
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := startCacheCluster(t)
				fixture.Must(t, c.caches[0].Set(t.Context(), "deleted", []byte("v")))
				c.run(5 * time.Second)
				tt.fault(c.net)
				fixture.Must(t, c.caches[0].Delete(t.Context(), "deleted"))
				fixture.Must(t, c.caches[2].Set(t.Context(), "kept", []byte("v")))
				c.run(tt.lasts)
				for i, factor := range []int64{4, 4, 8} {
					if c.peaks[i] > factor*cacheLiveBytes {
						t.Errorf("node %d retained %d bytes, want at most %d times %d", i, c.peaks[i], factor, cacheLiveBytes)
					}
				}

				c.net.Heal()
				c.net.SetBandwidth("sick", 0)
				c.net.ResetLink("sick", "a")
				c.net.ResetLink("sick", "b")
				c.run(time.Minute)
				for i, n := range c.nodes {
					_, hasDeleted := c.caches[i].Get("deleted")
					_, hasKept := c.caches[i].Get("kept")
					if hasDeleted || !hasKept || !n.Status().Clean {
						t.Errorf("node %d has the deleted key: %t, has the other: %t, is clean: %t", i, hasDeleted, hasKept, n.Status().Clean)
					}
				}
			})
		})
	}
}

// A busy cache does not end the wait for another space's delete, which still wins over an earlier write.
func TestSmallSpaceKeepsItsTombstones(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startCacheCluster(t)
		c.nodes[0].Set(t, "session", "opened")
		c.run(5 * time.Second)
		c.net.Partition([]string{"sick"})
		c.nodes[2].Set(t, "session", "renewed")
		c.run(5 * time.Second)
		c.nodes[0].Delete(t, "session")
		c.run(4 * time.Minute)
		if c.nodes[0].Status().Stats.Collected == 0 {
			t.Fatal("the cache was not collected early")
		}
		c.net.Heal()
		c.run(30 * time.Second)
		if !fixture.HaveLen(0, c.nodes[:]...)() {
			t.Error("the session has come back")
		}
	})
}

// With a raised RemoveAfter, a delete wins over an earlier write even in the space whose expired values go early.
func TestRaisedRemoveAfterKeepsTombstones(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := startCacheCluster(t, func(cfg *gossip.Config) { cfg.RemoveAfter = 24 * time.Hour })
		fixture.Must(t, c.caches[0].Set(t.Context(), "session", []byte("opened")))
		c.run(5 * time.Second)
		c.net.Partition([]string{"sick"})
		fixture.Must(t, c.caches[2].Set(t.Context(), "session", []byte("renewed")))
		c.run(5 * time.Second)
		fixture.Must(t, c.caches[0].Delete(t.Context(), "session"))
		c.run(6 * time.Minute)
		if c.peaks[0] > 4*cacheLiveBytes {
			t.Errorf("a retained %d bytes for %d of live data", c.peaks[0], cacheLiveBytes)
		}
		c.net.Heal()
		c.run(30 * time.Second)
		for i := range c.caches {
			if _, ok := c.caches[i].Get("session"); ok {
				t.Errorf("node %d shows the deleted session", i)
			}
		}
	})
}
