//go:build long || race

package gossip_test

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// These tests run the code of Example_slots through crashes, partitions, and restarts.

// untilForgotten is long enough for a failed node to drop out of the member list.
const untilForgotten = 11 * time.Minute

// A slotCluster is a cluster with a peakTable on each running node.
type slotCluster struct {
	*gossiptest.Cluster
	t        *testing.T
	tables   map[string]*peakTable
	recorded peaks
}

// testSlots runs f on the nodes a, b, and c, after each has recorded a peak and received the others.
func testSlots(t *testing.T, f func(c *slotCluster)) {
	bubble.Test(t, func(t *testing.T) {
		c := &slotCluster{Cluster: gossiptest.Start(t), t: t, tables: map[string]*peakTable{}, recorded: peaks{}}
		for _, name := range []string{"a", "b", "c"} {
			c.start(name)
			c.record(name, "first on "+name)
		}
		c.Agree()
		f(c)
	})
}

func (c *slotCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *slotCluster) start(name string) {
	table, err := openPeakTable(c.Join(name))
	c.must(err)
	c.tables[name] = table
}

func (c *slotCluster) crash(name string) {
	c.must(fixture.Crash(c.Node(name)))
	delete(c.tables, name)
}

func (c *slotCluster) record(node, service string) {
	c.must(c.tables[node].record(c.t.Context(), peaks{service: 1}))
	c.recorded[service] = 1
}

func (c *slotCluster) freeDeparted() {
	for _, table := range c.tables {
		c.must(table.freeDeparted(c.t.Context()))
	}
	c.Agree()
}

// check verifies that every node has all recorded peaks, in exactly the given slots.
func (c *slotCluster) check(slots ...string) {
	c.t.Helper()
	c.Agree()
	for name, table := range c.tables {
		if got := table.read(); !maps.Equal(got, c.recorded) {
			c.t.Errorf("%s reads %.40v, want %.40v", name, slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(c.recorded)))
		}
		if got := slices.Sorted(maps.Keys(maps.Collect(table.slots.All()))); !slices.Equal(got, slots) {
			c.t.Errorf("%s has the slots %q, want %q", name, got, slots)
		}
	}
}

func TestSlotsOfCrashedNodes(t *testing.T) {
	testSlots(t, func(c *slotCluster) {
		c.crash("c")
		time.Sleep(time.Minute)
		c.freeDeparted()
		c.check("a", "b", "c") // c may still return

		time.Sleep(untilForgotten)
		c.freeDeparted()
		c.check("a", "b")

		// Replace both remaining nodes, including the one that adopted the slot.
		c.start("d")
		c.crash("a")
		c.crash("b")
		time.Sleep(untilForgotten)
		c.freeDeparted()
		c.check("d")
	})
}

// Each side of a long partition frees the slots of the other side, which keeps writing.
func TestSlotsFreedDuringPartition(t *testing.T) {
	testSlots(t, func(c *slotCluster) {
		c.Partition([]string{"c"})
		c.record("a", "unseen on a")
		c.record("c", "unseen on c")
		time.Sleep(untilForgotten)
		c.freeDeparted()
		if n := c.tables["c"].slots.Len(); n != 1 {
			c.t.Errorf("c has %d slots during the partition, want 1", n)
		}
		c.record("b", "later on b")
		time.Sleep(untilForgotten) // the majority collects its tombstone
		c.Heal()
		time.Sleep(time.Minute)
		c.check("a", "b", "c")
	})
}

// A write that arrives between the copy and the delete keeps the slot alive.
func TestSlotChangesWhileAdopted(t *testing.T) {
	testSlots(t, func(c *slotCluster) {
		a := c.tables["a"]
		read := a.slots.Values("c")
		c.record("c", "late")
		c.Agree()
		c.must(a.adopt(c.t.Context(), "c", read))
		c.check("a", "b", "c")

		c.must(a.adopt(c.t.Context(), "c", a.slots.Values("c")))
		c.check("a", "b")
	})
}

// A node restarts empty, and writes its slot before the earlier value arrives.
func TestSlotOfRestartedNode(t *testing.T) {
	testSlots(t, func(c *slotCluster) {
		c.crash("c")
		c.Partition([]string{"c"})
		c.start("c")
		c.record("c", "after the restart")
		c.Heal()
		time.Sleep(time.Minute)
		c.check("a", "b", "c")
		c.record("c", "after the sync")
		c.check("a", "b", "c")
	})
}

// A slot that does not fit in the adopting node's slot stays in place.
func TestSlotIsTooLargeToAdopt(t *testing.T) {
	testSlots(t, func(c *slotCluster) {
		for name := range c.tables {
			c.record(name, strings.Repeat(name, 600<<10))
		}
		c.Agree()
		c.crash("c")
		time.Sleep(untilForgotten)
		err := errors.Join(c.tables["a"].freeDeparted(c.t.Context()), c.tables["b"].freeDeparted(c.t.Context()))
		if !errors.Is(err, gossip.ErrTooLarge) {
			c.t.Errorf("freeDeparted = %v, want ErrTooLarge", err)
		}
		c.check("a", "b", "c")
	})
}
