//go:build long || race

package virtual

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// attachMap attaches a new map to the space "m".
func attachMap(t *testing.T, n *gossip.Node) *model.Map[string] {
	t.Helper()
	m := new(model.Map[string])
	if err := n.Attach("m", m); err != nil {
		t.Fatal(err)
	}
	return m
}

func mustAll(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// Two groups of nodes that have never met each had a node with the same name. One of them was deployed
// many times. When they meet, its pruned incarnations don't cover the other one's.
func TestHistoriesWithSameNameMerge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, net := t.Context(), memnet.New(memnet.Config{})
		start := func(name string) (*gossip.Node, *model.Map[string]) {
			end, err := net.Join(name)
			mustAll(t, err)
			n, err := gossip.Start(ctx, gossip.Config{Name: name, Transport: end, ReportInterval: 100 * time.Millisecond})
			mustAll(t, err)
			t.Cleanup(func() { n.Close() })
			return n, attachMap(t, n)
		}
		deploy := func(side []string, key string) {
			net.Partition(side)
			web, m := start("web")
			mustAll(t, web.Synced(ctx), m.Set(ctx, key, "value"), web.Leave(ctx))
			time.Sleep(time.Second)
		}
		net.Partition([]string{"east"})
		_, east := start("east")
		_, west := start("west")
		for i := range 100 {
			if i == 10 {
				deploy([]string{"east", "web"}, "east")
			}
			deploy([]string{"east"}, "west")
		}
		net.Heal()
		time.Sleep(time.Minute)
		if east.Len() != 2 || west.Len() != 2 {
			t.Errorf("the nodes have %d and %d keys, want 2 on both", east.Len(), west.Len())
		}
	})
}

// After an incarnation has been pruned, Await still tells the writes that arrived from those that were
// lost, even on a node that never knew it.
func TestAwaitAfterPruning(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), gossiptest.Start(t, "a", "b", "c")
		a, b := attachMap(t, c.Node("a")), attachMap(t, c.Node("b"))
		attachMap(t, c.Node("c"))
		mustAll(t, a.Set(ctx, "k", "first"))
		arrived := c.Node("a").Token()
		c.Agree()
		mustAll(t, b.Set(ctx, "k", "second"))
		c.Partition([]string{"a"})
		mustAll(t, a.Set(ctx, "order", "paid"))
		lost := c.Node("a").Token()
		mustAll(t, fixture.Crash(c.Node("a")))
		c.Heal()
		attachMap(t, c.Join("a"))
		time.Sleep(2 * time.Minute)
		attachMap(t, c.Join("d"))
		for _, name := range []string{"b", "d"} {
			if v := c.Node(name).Status().Vector; v.Len() != 1 {
				t.Fatalf("%s has the vector %v, want the first incarnation of a pruned", name, v)
			}
			got := fmt.Sprint(c.Node(name).Await(within(t, time.Minute), arrived), errors.Is(c.Node(name).Await(within(t, time.Minute), lost), gossip.ErrLost))
			if got != "<nil> true" {
				t.Errorf("on %s, Await of the first write, and whether the second is lost: %s; want <nil> true", name, got)
			}
		}
	})
}

// A node whose only peer has failed cannot hand off its deletes, even if no key is left.
func TestLeaveReportsDeletes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), gossiptest.Start(t, "a", "b", "c")
		a := attachMap(t, c.Node("a"))
		attachMap(t, c.Node("b"))
		attachMap(t, c.Node("c"))
		mustAll(t, a.Set(ctx, "k", "value"))
		c.Agree()
		c.Partition([]string{"c"})
		mustAll(t, a.Delete(ctx, "k"), c.Node("b").Leave(ctx))
		time.Sleep(time.Minute)
		if err := c.Node("a").Leave(ctx); !errors.Is(err, gossip.ErrNotHandedOver) {
			t.Errorf("Leave = %v, want ErrNotHandedOver", err)
		}
	})
}
