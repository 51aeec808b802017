package sim

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// owes reports whether a node's debt covers an update. A debt that was written off has no ranges,
// so the node's doubts stand for it. In both cases, the node must refuse to acknowledge the update.
func (n *Node) owes(r *record) bool {
	if !n.engine.IsInDoubt(r.Dot) {
		return false
	}

	debt := n.engine.Debt()
	return len(debt) == 0 || slices.ContainsFunc(debt, func(rng message.Range) bool {
		return rng.Replica == r.Replica && rng.From < r.Version && r.Version <= rng.Through
	})
}

// recordUnpaid updates the deletes that a clean node covers, but has never accounted for. It must
// run before the ledger's cleanVector advances. A later debt does not excuse a delete that the node
// has already known of.
func (c *checker) recordUnpaid(n *Node) {
	l := &n.observed.ledger
	if l.cleanVector.Compare(n.observed.vector) != clock.Equal {
		for id, version := range n.observed.vector.All() {
			if known := l.cleanVector.Version(id); known < version {
				l.unpaid = c.history.replica(id).between(l.unpaid, known, version)
			}
		}
	}
	l.unpaid = slices.DeleteFunc(l.unpaid, func(t *record) bool { return !t.Collectable() || !n.owes(t) })
}

// owesSuperseder reports whether a node's debt explains why it still has e. The node must owe an
// update that superseded e, and that update must be gone: it was collected, or belongs to a pruned
// replica.
//
// The node still must not take back a value that it knew to be deleted, and all nodes must
// converge. See TestStreamsFindWeakEngine, and "no accounted vector, with ExcludeAfter" in
// TestSwarmFindsWeakEngines.
func (c *checker) owesSuperseder(n *Node, m model.Model, floors clock.Vector, e *record) bool {
	return c.history.contains(func(t *record) bool {
		gone := n.engine.IsVanished(t.Replica) || (n.isCollectable(t) && floors.Covers(t.Dot))
		return gone && t.Space == e.Space && m.Supersedes(&t.Update, &e.Update) && n.owes(t)
	})
}
