package members

import (
	"fmt"
	"iter"
	"slices"
	"sort"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
)

// Census makes views of the cluster. It keeps the names of all nodes in a tree, with a tally for each branch,
// and counts only those branches again in which something has changed. Its exported fields are set once.
// It is not safe for concurrent use, but Obstacles and Check only read.
type Census struct {
	Self        string // the name of this node
	RemoveAfter time.Duration
	Minority    bool                            // no majority is needed
	Heads       map[clock.Replica]clock.Version // of replicas of which no more is known than that they exist
	Reports     *Reports
	Retired     *Retired
	Seats       *Seats
	Hasher      *updates.Hasher

	// Describe returns what is known of a node. It changes nothing.
	Describe func(now time.Time, node string) Node
	// Counted is told that a node was counted: from here on its changes need a Touch again. The exception is
	// its steady life, if that is not zero. There only a version that falls does.
	Counted func(node string, steady clock.Replica)

	root   branch
	at     Moment    // of the latest look
	origin time.Time // of the first one
	cutoff int64     // RemoveAfter before the latest look, in nanoseconds since origin
}

// Moment is when a view is taken.
type Moment struct {
	Now   time.Time       // by timers
	Since clock.Timestamp // RemoveAfter ago, by the cluster's time
	Fresh clock.Timestamp // a member whose last report is older counts as an obstacle
}

// branch is nodes whose names follow each other. It has names or branches, not both.
type branch struct {
	from     string // no name in it is lower, unless it is the first of its parent
	names    []string
	branches []*branch
	tally    tally
	stale    bool // the tally must be made again
}

// width is how many names or branches a branch has at most.
const width = 16

// Touch notes that something changes of what is known of a node, of its report or of its retirement: O(log nodes).
func (c *Census) Touch(node string) {
	if upper := c.root.touch(node); upper != nil {
		lower := c.root
		c.root = branch{branches: []*branch{&lower, upper}, stale: true}
	}
}

// touch adds a name if it is new. If the branch becomes too wide, its upper half is cut off and returned.
func (b *branch) touch(name string) *branch {
	b.stale = true
	if len(b.branches) > 0 {
		i := b.place(name)
		if upper := b.branches[i].touch(name); upper != nil {
			b.branches = slices.Insert(b.branches, i+1, upper)
		}
	} else if i, ok := slices.BinarySearch(b.names, name); !ok {
		b.names = slices.Insert(b.names, i, name)
	}
	switch {
	case len(b.names) > width:
		upper := halve(&b.names)
		return &branch{from: upper[0], names: upper, stale: true}
	case len(b.branches) > width:
		upper := halve(&b.branches)
		return &branch{from: upper[0].from, branches: upper, stale: true}
	}
	return nil
}

// place returns which of the branches a name belongs to.
func (b *branch) place(name string) int {
	return sort.Search(len(b.branches)-1, func(i int) bool { return b.branches[i+1].from > name })
}

// halve cuts off the upper half of a list, and returns it.
func halve[T any](all *[]T) (upper []T) {
	half := len(*all) / 2
	*all, upper = slices.Clone((*all)[:half]), slices.Clone((*all)[half:])
	return upper
}

// Look returns the view of a moment: O(log nodes) for each node that has changed since the last one.
func (c *Census) Look(at Moment) View {
	if c.origin.IsZero() {
		c.origin = at.Now
	}
	c.at, c.cutoff = at, c.elapsed(at.Now.Add(-c.RemoveAfter))
	c.recount(&c.root)
	return c.viewOf(&c.root.tally)
}

// recount brings the tally of a branch up to date. Nodes that add nothing to it are forgotten.
func (c *Census) recount(b *branch) {
	if !b.stale && b.tally.local.hold(c.cutoff) && b.tally.reports.hold(c.at.Since) {
		return
	}
	b.tally, b.stale = tally{}, false
	b.names = slices.DeleteFunc(b.names, func(name string) bool {
		s := c.standing(name)
		t := c.tallyOf(&s, c.Hasher)
		b.tally.add(&t)
		c.Counted(name, s.steady(c.Retired))
		return t == tally{}
	})
	b.branches = slices.DeleteFunc(b.branches, func(o *branch) bool {
		c.recount(o)
		b.tally.add(&o.tally)
		return len(o.names)+len(o.branches) == 0
	})
}

// walk visits the nodes of the branches that have a trait, by name; with 0, all nodes.
func (c *Census) walk(b *branch, trait Trait, visit func(*standing)) {
	if b.tally.traits&trait != trait {
		return
	}
	for _, name := range b.names {
		s := c.standing(name)
		visit(&s)
	}
	for _, o := range b.branches {
		c.walk(o, trait, visit)
	}
}

// Check returns an error if one of these nodes, or of those that are counted, has changed without a Touch.
func (c *Census) Check(h *updates.Hasher, nodes iter.Seq[string]) error {
	for name := range nodes {
		b := &c.root
		for len(b.branches) > 0 {
			b = b.branches[b.place(name)]
		}
		if slices.Contains(b.names, name) {
			continue
		}
		if s := c.standing(name); c.tallyOf(&s, h) != (tally{}) {
			return fmt.Errorf("members: %s is not counted", name)
		}
	}
	return c.check(&c.root, h)
}

func (c *Census) check(b *branch, h *updates.Hasher) error {
	var sum tally
	for _, o := range b.branches {
		if err := c.check(o, h); err != nil {
			return err
		}
		sum.add(&o.tally)
	}
	if b.stale {
		return nil
	}
	for _, name := range b.names {
		s := c.standing(name)
		t := c.tallyOf(&s, h)
		sum.add(&t)
	}
	if sum != b.tally {
		return fmt.Errorf("members: the nodes from %q on come to %+v, counted %+v", b.from, sum, b.tally)
	}
	return nil
}
