//go:build long

package split

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A churn is what happens to each node during the partition. None loses the last copy of any data.
type churn struct {
	name   string
	stored bool
	apply  func(c *cluster, n *node)
}

var churns = []churn{
	{"none", false, func(*cluster, *node) {}},
	{"restart from disk", true, func(c *cluster, n *node) {
		c.stop(n)
		c.start(n.side, n.name)
	}},
	{"leave and return", true, func(c *cluster, n *node) {
		if len(c.sides[n.side]) > 1 {
			c.must(n.Leave(c.ctx()))
		}
		c.stop(n)
		c.start(n.side, n.name)
	}},
	{"restart empty", false, func(c *cluster, n *node) {
		if len(c.sides[n.side]) > 1 {
			c.stop(n)
			c.start(n.side, n.name)
		}
	}},
	{"decommission", true, func(c *cluster, n *node) {
		c.add(n.side)
		c.must(n.Decommission(c.ctx()))
		c.stop(n)
	}},
	{"kill", false, func(c *cluster, n *node) {
		c.add(n.side)
		c.must(n.blobs.Leave(c.ctx()))
		c.stop(n)
	}},
}

// inEachSplit runs a script with equal sides and with a minority, under each churn.
func inEachSplit(t *testing.T, script func(c *cluster, churnAll func())) {
	for _, sizes := range [][]int{{2, 2}, {1, 2}} {
		for _, ch := range churns {
			t.Run(fmt.Sprintf("%d and %d/%s", sizes[0], sizes[1], ch.name), func(t *testing.T) {
				t.Parallel()
				bubble.Test(t, func(t *testing.T) {
					c := newCluster(t, ch.stored, sizes...)
					script(c, func() {
						time.Sleep(5 * time.Second)
						for _, n := range c.nodes() {
							ch.apply(c, n)
						}
					})
				})
			})
		}
	}
}

// A ledger records the writes that nobody deletes.
type ledger struct {
	c     *cluster
	items []string
}

// write makes each node add a lasting item, an event, and 1 to a shared counter, and leave tombstones.
func (l *ledger) write(phase string) {
	c := l.c
	for _, n := range c.nodes() {
		item := phase + "-" + n.name
		l.items = append(l.items, item)
		c.put(n, item)
		c.must(n.hits.Add(c.ctx(), "shared", 1))
		c.must(n.log.Append(c.ctx(), item))
		c.put(n, "brief-"+item)
		c.remove(n, "brief-"+item)
		time.Sleep(time.Second)
	}
}

func (l *ledger) check() {
	c := l.c
	c.t.Helper()
	c.checkItems(l.items)
	c.checkEvents(l.items)
	for _, n := range c.nodes() {
		if got := n.hits.Value("shared"); got != int64(len(l.items)) {
			c.t.Errorf("the shared counter of %s is %d, want %d", n.name, got, len(l.items))
		}
		c.checkMembers(n)
		c.must(n.Confirm(c.ctx(), gossip.All))
		c.must(n.group.Confirm(c.ctx(), gossip.All))
		c.must(c.sides[0][0].Await(c.ctx(), n.Token()))
	}
}

func (c *cluster) checkEvents(want []string) {
	c.t.Helper()
	slices.Sort(want)
	for _, n := range c.nodes() {
		var got []string
		for e := range n.log.All() {
			got = append(got, e.Value)
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			c.t.Errorf("the log of %s has %q, want %q", n.name, got, want)
		}
	}
}

// checkMembers checks that n shows everything that the running nodes have published about themselves.
func (c *cluster) checkMembers(n *node) {
	c.t.Helper()
	var want, described, holders []string
	for _, other := range c.nodes() {
		want = append(want, other.name)
	}
	slices.Sort(want)
	for _, m := range n.Members() {
		if m.Ready && m.Tags["name"] == m.Name && string(m.Metadata) == m.Name {
			described = append(described, m.Name)
		}
	}
	for _, m := range n.host.Members("g") {
		if m.Live && m.Holder {
			holders = append(holders, m.Name)
		}
	}
	for what, got := range map[string][]string{
		"tags, metadata, and readiness": described,
		"presence":                      keys(n.presence.All()),
		"services":                      keys(n.services.Get("web")),
		"groups":                        holders,
		"blob stores":                   n.blobs.Stores(),
	} {
		if !slices.Equal(got, want) {
			c.t.Errorf("%s shows the %s of %q, want %q", n.name, what, got, want)
		}
	}
}

func TestSidesKeepWritesAndDeletes(t *testing.T) {
	inEachSplit(t, func(c *cluster, churnAll func()) {
		l := ledger{c: c}
		l.write("before")
		for _, n := range c.nodes() {
			for _, deleter := range []string{"0", "1", "both"} {
				c.put(n, n.name+"-for-"+deleter)
			}
			time.Sleep(time.Second)
		}
		c.split()
		l.write("early")
		for side, nodes := range c.sides {
			for _, writer := range c.nodes() {
				c.remove(nodes[0], fmt.Sprint(writer.name, "-for-", side))
				c.remove(nodes[0], writer.name+"-for-both")
			}
		}
		c.settle()
		churnAll()
		l.write("late")
		c.settle()
		c.heal()
		l.check()
	})
}

// Each side deletes all data of its own founders, which the other side still has. Only a true majority prunes the
// founders, because ExcludeAfter pins the existing processes. Both sides prune their successors.
func TestSidesMissPrunings(t *testing.T) {
	inEachSplit(t, func(c *cluster, churnAll func()) {
		founders := c.nodes()
		for _, n := range founders {
			c.put(n, n.name)
			c.must(n.log.Append(c.ctx(), n.name))
			time.Sleep(time.Second)
		}
		c.split()
		for _, n := range founders {
			c.remove(n, n.name)
			c.must(n.log.Truncate(c.ctx(), 0))
		}
		c.settle()
		churnAll()
		successors := c.nodes()
		churnAll()
		l := ledger{c: c}
		l.write("late")
		c.settle()
		for _, n := range slices.Concat(founders, successors) {
			hasMajority := 2*len(c.sides[n.side]) > len(founders)
			isKilled := !c.stored && !slices.ContainsFunc(c.nodes(), func(o *node) bool { return o.name == n.name })
			if n.Err() != nil && !isKilled {
				c.checkPruned(n.side, n, hasMajority || !slices.Contains(founders, n))
			}
		}
		c.heal()
		l.check()
	})
}

// checkPruned checks whether a side has pruned a process, so that the script tests what it claims to.
func (c *cluster) checkPruned(side int, stopped *node, want bool) {
	c.t.Helper()
	n, id := c.sides[side][0], stopped.Status().Self
	if got := n.Status().Vector.Version(id) == 0; got != want {
		c.t.Errorf("%s has pruned %v: %t, want %t", n.name, id, got, want)
	}
}

// Two nodes write, and then restart empty on the opposite sides. The majority prunes a process whose last writes only
// the other side has.
func TestWritersChangeSides(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newCluster(t, false, 2, 3)
		c.split()
		l := ledger{c: c}
		l.write("early")
		c.settle()
		a, b := c.sides[0][1], c.sides[1][1]
		for _, n := range []*node{a, b} {
			c.must(n.blobs.Leave(c.ctx()))
			c.stop(n)
			c.must(os.RemoveAll(filepath.Join(c.dir, n.name)))
		}
		c.names[0][1] = b.name
		c.names[1][1] = a.name
		c.split()
		c.start(0, b.name)
		c.start(1, a.name)
		l.write("late")
		c.settle()
		c.checkPruned(0, b, false)
		c.checkPruned(1, a, true)
		c.heal()
		l.check()
	})
}

// The partition ends at each stage of the exclusion, and returns before the repair is complete.
func TestPartitionEndsAtAnyStage(t *testing.T) {
	for length := excludeAfter; length <= excludeAfter+90*time.Second; length += 15 * time.Second {
		t.Run(length.String(), func(t *testing.T) {
			t.Parallel()
			bubble.Test(t, func(t *testing.T) {
				c := newCluster(t, false, 1, 1, 2)
				c.net.SetFaults(memnet.Faults{MinDelay: 10 * time.Millisecond, MaxDelay: 100 * time.Millisecond})
				for _, n := range c.nodes() {
					c.put(n, n.name)
					time.Sleep(time.Second)
				}
				c.split()
				for _, n := range c.nodes() {
					c.remove(n, n.name)
				}
				l := ledger{c: c}
				for _, contact := range []time.Duration{time.Second, 4 * time.Second} {
					end := time.Now().Add(length)
					l.write(contact.String())
					time.Sleep(time.Until(end))
					c.net.Heal()
					time.Sleep(contact)
					c.split()
				}
				c.net.Partition(c.names[0])
				c.settle()
				c.heal()
				l.check()
			})
		})
	}
}
