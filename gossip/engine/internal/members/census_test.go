package members

import (
	"fmt"
	"maps"
	"math/rand"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// testCensus is a census whose nodes a test defines.
type testCensus struct {
	*Census
	nodes     map[string]Node
	described int // the number of calls to Describe
}

func newTestCensus() *testCensus {
	c := &testCensus{nodes: map[string]Node{}}
	c.Census = &Census{
		Self: "self", RemoveAfter: time.Minute, Reports: new(Reports), Retirements: new(Retirements), Seats: new(Seats), Hasher: hasher,
		Counted: func(string, clock.Replica) {},
		Describe: func(now time.Time, name string) Node {
			c.described++
			n := c.nodes[name]
			n.Peer = n.Peer && (n.Failed.IsZero() || now.Sub(n.Failed) < time.Minute)
			return n
		},
	}
	c.set("self", Node{Epoch: 1})
	return c
}

func (c *testCensus) set(name string, n Node) {
	c.nodes[name] = n
	c.Touch(name)
}

func second(s int) Moment {
	return Moment{Now: time.Unix(int64(s), 0), RemoveBefore: clock.Timestamp(s - 60)}
}

// change makes a random change to a node.
func (c *testCensus) change(rng *rand.Rand, name string, now int) {
	n, replica, version := c.nodes[name], id(name, uint64(1+rng.Intn(2))), clock.Version(rng.Intn(3))
	switch rng.Intn(7) {
	case 0:
		n = Node{}
	case 1:
		n.Peer, n.Confirms, n.Epoch, n.Failed = true, true, replica.Epoch, time.Time{}
	case 2:
		n.Failed = second(now).Now
	case 3:
		n.Replicas = []Replica{{ID: replica, Version: version, Head: 2, Empty: rng.Intn(2) == 0}}
	case 4:
		c.Reports.Merge(hasher, second(now-rng.Intn(50)).Now, &message.Report{Member: replica, Head: version, HLC: clock.Timestamp(now), Safe: clock.Timestamp(rng.Intn(now)), Waits: version == 0})
	case 5:
		c.Retirements.Merge(hasher, message.Retirement{Node: name, Gone: 1})
	case 6:
		c.Seats.Merge(hasher, message.Seat{Node: name, Turn: c.Seats.Of(name).Turn + 1}, 1000)
	}
	c.set(name, n)
}

// Under random changes and clock steps in both directions, a view agrees with a scan of all nodes.
func TestCensusMatchesScan(t *testing.T) {
	for _, size := range []int{3, 40, 700} {
		c, rng, now := newTestCensus(), rand.New(rand.NewSource(int64(size))), 10_000
		for step := range 300 {
			for range rng.Intn(2 + size/20) {
				c.change(rng, fmt.Sprint(rng.Intn(size)), now)
			}
			now += rng.Intn(50) - 20
			v := c.View(second(now))
			var want tally
			var idle []string
			for _, name := range slices.Sorted(maps.Keys(c.nodes)) {
				s := c.statusOf(name)
				one := c.tallyOf(&s, hasher)
				if want.add(&one); len(v.PrunableEpochs(name)) > 0 {
					idle = append(idle, name)
				}
			}
			if *v.tally != want || !slices.Equal(v.With(Prunable), idle) {
				t.Fatalf("%d nodes, step %d: %+v, idle %v\nwant %+v, %v", size, step, *v.tally, v.With(Prunable), want, idle)
			}
			if err := c.Check(hasher, maps.Keys(c.nodes)); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// With 10,000 members, a view recounts only the changes, and the last report makes a time stable.
// Departed nodes leave no state.
func TestCensusFollowsChanges(t *testing.T) {
	const size = 10_000
	c := newTestCensus()
	for i := range size {
		c.set(fmt.Sprint(i), Node{Peer: true, Epoch: 1})
	}
	v := c.View(second(100))
	for i := range size {
		if got := v.Stable(100); got != 0 {
			t.Fatalf("Stable() = %d after %d reports, want 0", got, i)
		}
		c.Reports.Merge(hasher, second(90).Now, &message.Report{Member: id(fmt.Sprint(i), 1), HLC: 90, Safe: clock.Timestamp(80 - oneIf(i == 4711)), View: v.Hash})
		c.Touch(fmt.Sprint(i))
		c.described = 0
		if v = c.View(second(100)); c.described > maxWidth {
			t.Fatalf("%d nodes were counted after one report, want %d at most", c.described, maxWidth)
		}
	}
	if got := v.Stable(100); got != 79 {
		t.Errorf("stable up to %d, want 79: %v", got, c.Obstacles(hasher))
	}
	for i := range size {
		c.Reports.MarkGone(fmt.Sprint(i), 100)
		c.set(fmt.Sprint(i), Node{})
	}
	c.View(second(100))
	left := 0
	if c.walk(&c.root, 0, func(*status) { left++ }); left != 1 {
		t.Errorf("%d nodes are left, want 1", left)
	}
}

// A node that is known only by its report stops being a member RemoveAfter after that report arrived,
// even if the report's timestamp is far in the future.
func TestReportFromTheFutureExpires(t *testing.T) {
	c := newTestCensus()
	c.Reports.Merge(hasher, second(100).Now, &message.Report{Member: id("gone", 1), HLC: 1 << 40})
	c.Touch("gone")
	if v := c.View(second(159)); !v.Has(Distant) {
		t.Error("after 59 s, the node is not a member")
	}
	if v := c.View(second(160)); v.Has(Distant | Absent) {
		t.Errorf("after 60 s, the node still counts: %v", c.Obstacles(hasher))
	}
}

// A node whose timestamps are far ahead still answers a request for reports, and only once.
func TestReportRequestedIgnoresTimestamps(t *testing.T) {
	c, self := newTestCensus(), id("self", 1)
	for i, step := range []struct {
		report message.Report
		want   bool
	}{
		{message.Report{Member: self, HLC: 1 << 40}, false},
		{message.Report{Member: id("peer", 1), HLC: 100, Waits: true}, true},
		{message.Report{Member: id("peer", 1), HLC: 1 << 50, Waits: true}, true},
		{message.Report{Member: self, HLC: 1<<40 + 1}, false},
	} {
		c.Reports.Merge(hasher, second(100+i).Now, &step.report)
		c.Touch(step.report.Member.Node)
		if got := c.View(second(100 + i)).ReportRequested(self); got != step.want {
			t.Errorf("step %d: ReportRequested() = %t, want %t", i, got, step.want)
		}
	}
}

// Check detects a node that was changed or added without a Touch.
func TestCensusCheck(t *testing.T) {
	for _, name := range []string{"known", "new"} {
		c := newTestCensus()
		c.set("known", Node{Peer: true, Epoch: 1})
		c.View(second(100))
		c.nodes[name] = Node{Peer: true, Epoch: 2}
		if c.Check(hasher, maps.Keys(c.nodes)) == nil {
			t.Errorf("Check() = nil after a %s node changed, want an error", name)
		}
	}
}
