//go:build long

package split

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A transfer is a cluster in which x fetches the map of a and b on a slow line.
type transfer struct {
	t       *testing.T
	net     *memnet.Network
	a, b, x *fixture.Node
	want    map[string]string
}

// atEachCut runs a script for several times after which the transfer is to be interrupted.
func atEachCut(t *testing.T, script func(tr *transfer, cut time.Duration)) {
	for cut := 250 * time.Millisecond; cut < 8*time.Second; cut += cut / 2 {
		t.Run(cut.String(), func(t *testing.T) {
			t.Parallel()
			bubble.Test(t, func(t *testing.T) {
				tr := &transfer{t: t, net: memnet.New(memnet.Config{}), want: map[string]string{}}
				tr.a = tr.start("a")
				tr.b = tr.start("b")
				script(tr, cut)
			})
		})
	}
}

func (tr *transfer) start(name string) *fixture.Node {
	return fixture.Start(tr.t, tr.net, name, func(cfg *gossip.Config) {
		cfg.RemoveAfter = removeAfter
		cfg.ExcludeAfter = excludeAfter
		fixture.NoReserve(cfg) // so that a node that misses deletes needs a repair
	})
}

// overwrite makes a and b overwrite and delete each other's keys, so that a part of their updates has gaps.
func (tr *transfer) overwrite(round int) {
	for i := range 100 {
		key := fmt.Sprint("key-", i)
		writer := []*fixture.Node{tr.a, tr.b}[(i+round)%2]
		switch (i + round) % 5 {
		case 0:
			writer.Delete(tr.t, key)
			delete(tr.want, key)
		case 1, 2, 3:
			tr.want[key] = strings.Repeat(fmt.Sprint(round), 2000)
			writer.Set(tr.t, key, tr.want[key])
		}
	}
	time.Sleep(settleTime)
}

// cutOff isolates x until it has collected with the data that it has, and checks the data after the sides have merged.
func (tr *transfer) cutOff() {
	t := tr.t
	tr.net.Partition([]string{"x"})
	tr.net.SetBandwidth("x", 0)
	time.Sleep(settleTime)
	for _, n := range []*fixture.Node{tr.a, tr.x} {
		tr.want[n.Name] = "kept"
		n.Set(t, n.Name, "kept")
		n.Set(t, "brief", "deleted")
		n.Delete(t, "brief")
	}
	time.Sleep(settleTime)
	if s := tr.x.Status(); !s.Synced || !s.Clean || !s.Oldest.IsZero() {
		t.Errorf("x has not healed by itself: Synced = %t, Clean = %t, Waiting = %q", s.Synced, s.Clean, s.Waiting)
	}
	tr.net.Heal()
	time.Sleep(settleTime)
	for _, n := range []*fixture.Node{tr.a, tr.b, tr.x} {
		if !maps.Equal(maps.Collect(n.Map.All()), tr.want) {
			t.Errorf("%s has the wrong keys or values: got %q, want %q", n.Name, keys(n.Map.All()), keys(maps.All(tr.want)))
		}
	}
}

// The keys that a new node never received must not look like deleted ones.
func TestPartitionDuringFirstSync(t *testing.T) {
	atEachCut(t, func(tr *transfer, cut time.Duration) {
		tr.overwrite(0)
		tr.overwrite(1)
		tr.net.SetBandwidth("x", 300_000)
		tr.x = tr.start("x")
		time.Sleep(cut)
		tr.cutOff()
	})
}

// A node learns that it has missed a collection, but not what was deleted.
func TestPartitionDuringRepair(t *testing.T) {
	atEachCut(t, func(tr *transfer, cut time.Duration) {
		tr.x = tr.start("x")
		tr.overwrite(0)
		tr.net.Partition([]string{"x"})
		tr.overwrite(1)
		tr.overwrite(2)
		tr.net.SetBandwidth("x", 300_000)
		tr.net.Heal()
		time.Sleep(cut)
		tr.cutOff()
	})
}
