package members

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// cluster is node a's state for a cluster of a, b, and c. Node c has an earlier incarnation.
type cluster struct {
	members  []clock.Replica
	replicas []Replica
	heads    map[clock.Replica]clock.Version
	remote   map[string]uint64
	reports  Reports
	retired  Retirements
	seats    Seats
}

func id(node string, epoch uint64) clock.Replica { return clock.Replica{Node: node, Epoch: epoch} }

func newCluster() *cluster {
	k := &cluster{members: []clock.Replica{id("b", 1), id("c", 2)}, heads: map[clock.Replica]clock.Version{}}
	for _, r := range []clock.Replica{id("a", 1), id("b", 1), id("c", 1), id("c", 2)} {
		k.replicas = append(k.replicas, Replica{ID: r, Version: 4, Horizon: 4, Head: 4})
	}
	return k
}

// report stores a report from each member, written at 10 with a safe time of 5 and the current
// view. If edit is not nil, it modifies each report first.
func (k *cluster) report(edit func(*message.Report)) {
	v := k.view()
	for _, m := range k.members {
		r := message.Report{Member: m, Head: 4, HLC: 10, Safe: 5, View: v.Hash, Outside: v.Outside, Seats: k.seats.Stamp()}
		if edit != nil {
			edit(&r)
		}
		k.reports.Merge(hasher, time.Time{}, &r)
	}
}

// hasher is not safe for concurrent use, so tests that use it must not be parallel.
var hasher = updates.NewHasher("test")

// census returns a census in which every node has been touched.
func (k *cluster) census() *Census {
	nodes := map[string]Node{"a": {Epoch: 1}}
	for _, m := range k.members {
		nodes[m.Node] = Node{Epoch: m.Epoch, Peer: true}
	}
	for _, r := range k.replicas {
		n := nodes[r.ID.Node]
		n.Replicas = append(n.Replicas, r)
		nodes[r.ID.Node] = n
	}
	for name, epoch := range k.remote {
		n := nodes[name]
		n.RemoteEpoch = epoch
		n.Released = true // no tombstones are held for it
		nodes[name] = n
	}
	c := &Census{
		Self: "a", RemoveAfter: time.Minute, Heads: k.heads, Reports: &k.reports, Retirements: &k.retired, Seats: &k.seats, Hasher: hasher,
		Describe: func(_ time.Time, name string) Node { return nodes[name] }, Counted: func(string, clock.Replica) {},
	}
	for name := range nodes {
		c.Touch(name)
	}
	return c
}

func (k *cluster) view() View { return k.census().View(Moment{}) }

// A time is stable if all members have reported it as safe, with the same view, and no update is
// missing.
func TestStable(t *testing.T) {
	for _, tt := range []struct {
		name   string
		before func(*cluster) // runs before the members report
		report func(*message.Report)
		after  func(*cluster)
		why    string // the expected obstacle, or "" if 5 is stable
	}{
		{name: "all agree"},
		{name: "silent", after: func(k *cluster) { k.members = append(k.members, id("d", 1)) }, why: "d has not reported"},
		{name: "new incarnation", after: func(k *cluster) { k.members[1].Epoch++ }, why: "c has not reported"},
		{name: "other view", report: func(r *message.Report) { r.View.Lo++ }, why: "b reported with other members"},
		{name: "other former members", report: func(r *message.Report) { r.Outside.Lo++ }, why: "b reported with other updates of former members"},
		{name: "unsafe", report: func(r *message.Report) { r.Safe = 0 }, why: "b had not heard from all others"},
		{name: "behind", report: func(r *message.Report) { r.Head = 5 }, why: "some updates of b have not arrived"},
		{name: "lost", before: func(k *cluster) { k.replicas[2].Head, k.remote = 5, map[string]uint64{"d": 1} }, why: "updates of c/1, which is not a member"},
		{name: "known only by its head", before: func(k *cluster) { k.heads[id("x", 1)], k.remote = 1, map[string]uint64{"x": 1} }, why: "updates of x/1, which is not a member"},
		{name: "lost, and no voter is away", before: func(k *cluster) { k.replicas[2].Head = 5 }},
		{name: "others excluded", before: func(k *cluster) {
			k.remote = map[string]uint64{"d": 1, "e": 1, "f": 1}
			k.seats.Merge(hasher, message.Seat{Node: "f", Turn: uint64(excluded)}, 9)
		}},
		{name: "others leaving", before: func(k *cluster) {
			k.remote = map[string]uint64{"d": 1, "e": 1, "f": 1}
			k.seats.Merge(hasher, message.Seat{Node: "f", Turn: uint64(leaving)}, 9)
		}, why: "d is unreachable"},
		{name: "members returning", before: func(k *cluster) {
			k.remote = map[string]uint64{"d": 1}
			k.seats.Merge(hasher, message.Seat{Node: "b", Turn: uint64(returning)}, 9)
			k.seats.Merge(hasher, message.Seat{Node: "c", Turn: uint64(returning)}, 9)
		}, why: "1 of 2 known nodes are members"},
		{name: "left", before: func(k *cluster) { k.retired.Merge(hasher, message.Retirement{Node: "c", Gone: 1, Final: 4}) }},
		{name: "minority", before: func(k *cluster) {
			for _, node := range []string{"d", "e", "f"} {
				k.replicas = append(k.replicas, Replica{ID: id(node, 1), Version: 1, Horizon: 1, Head: 1})
			}
		}, why: "3 of 6 known nodes are members"},
		{name: "remote voters", before: func(k *cluster) {
			k.remote = map[string]uint64{"b": 1, "c": 1, "d": 1, "e": 1, "f": 1}
		}, why: "3 of 6 known nodes are members"},
		{name: "a remote voter is retired", before: func(k *cluster) {
			k.remote = map[string]uint64{"d": 1, "e": 1, "f": 1}
			k.retired.Merge(hasher, message.Retirement{Node: "f", Gone: 1})
		}},
	} {
		k := newCluster()
		if tt.before != nil {
			tt.before(k)
		}
		k.report(tt.report)
		if tt.after != nil {
			tt.after(k)
		}
		c := k.census()
		through, why := c.View(Moment{}).Stable(20), c.Obstacles(hasher)
		switch {
		case tt.why == "" && (through != 5 || len(why) > 0):
			t.Errorf("%s: Stable() = %d with obstacles %v; want 5", tt.name, through, why)
		case tt.why != "" && (through != 0 || !slices.ContainsFunc(why, func(o Obstacle) bool { return strings.Contains(o.Reason, tt.why) })):
			t.Errorf("%s: Stable() = %d with obstacles %v; want %q", tt.name, through, why, tt.why)
		}
	}
}

// The safe time is 0 without a majority, or while an awaited update is missing.
func TestSafe(t *testing.T) {
	for _, tt := range []struct {
		name  string
		spoil func(*cluster)
		want  clock.Timestamp
	}{
		{"all agree", func(*cluster) {}, 10},
		{"minority", func(k *cluster) { k.remote = map[string]uint64{"d": 1, "e": 1, "f": 1} }, 0},
		{"something is missing", func(k *cluster) { k.heads[id("x", 1)], k.remote = 1, map[string]uint64{"x": 1} }, 0},
	} {
		k := newCluster()
		k.report(nil)
		tt.spoil(k)
		if got := k.view().Safe(20); got != tt.want {
			t.Errorf("%s: %d, want %d", tt.name, got, tt.want)
		}
	}
}

// An incarnation is prunable if it retains nothing, lacks nothing, and never writes again.
func TestPrunableEpochs(t *testing.T) {
	for _, tt := range []struct {
		name string
		r    Replica
		want bool
	}{
		{"earlier incarnation", Replica{ID: id("c", 1), Version: 4, Head: 4, Empty: true}, true},
		{"something is retained", Replica{ID: id("c", 1), Version: 4, Head: 4}, false},
		{"something is missing", Replica{ID: id("c", 1), Version: 4, Head: 5, Empty: true}, false},
		{"current incarnation", Replica{ID: id("c", 2), Version: 4, Head: 4, Empty: true}, false},
		{"this node", Replica{ID: id("a", 1), Version: 4, Head: 4, Empty: true}, false},
		{"left", Replica{ID: id("x", 1), Version: 4, Head: 4, Empty: true}, true},
		{"only failed", Replica{ID: id("y", 1), Version: 4, Head: 4, Empty: true}, false},
	} {
		k := newCluster()
		k.retired.Merge(hasher, message.Retirement{Node: "x", Gone: 1, Final: 4})
		k.replicas = []Replica{tt.r}
		if got := slices.Contains(k.view().PrunableEpochs(tt.r.ID.Node), tt.r.ID.Epoch); got != tt.want {
			t.Errorf("%s: %t, want %t", tt.name, got, tt.want)
		}
	}
}

// A failed voter is excluded in two steps. The second needs the reports of a majority.
func TestSeatChanges(t *testing.T) {
	k := newCluster()
	k.remote = map[string]uint64{"d": 1, "e": 1, "f": 1}
	move := func(what string, got []message.Seat, want ...message.Seat) {
		t.Helper()
		if !slices.Equal(got, want) {
			t.Fatalf("%s: got %v, want %v", what, got, want)
		}
		for _, seat := range got {
			k.seats.Merge(hasher, seat, 9)
		}
	}
	move("three of six begin", k.view().BeginSeatChanges(0))
	k.remote = map[string]uint64{"d": 1, "e": 1}
	move("three of five begin", k.view().BeginSeatChanges(0), message.Seat{Node: "d", Turn: 1}, message.Seat{Node: "e", Turn: 1})
	move("a second change begins", k.view().BeginSeatChanges(0))
	k.report(func(r *message.Report) { r.Seats += uint64(oneIf(r.Member.Node == "c")) })
	move("two of five know", k.view().EndSeatChanges())
	k.members = append(k.members, id("e", 1))
	k.report(func(r *message.Report) { r.HLC++ })
	move("a majority knows, and e is back", k.view().EndSeatChanges(), message.Seat{Node: "d", Turn: 2}, message.Seat{Node: "e", Turn: 4})
	k.members = append(k.members, id("d", 1))
	move("d is back", k.view().BeginSeatChanges(0))
	k.report(func(r *message.Report) {
		r.HLC += 2
		r.Safe = 0
	})
	move("d is still repairing", k.view().BeginSeatChanges(0))
	k.report(func(r *message.Report) { r.HLC += 3 })
	move("d has caught up", k.view().BeginSeatChanges(0), message.Seat{Node: "d", Turn: 3})
}
