package members

import (
	"container/list"
	"errors"
	"math/rand"
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

const (
	// retireFirst is how many retirements a message carries at first to a peer that has
	// others: those that changed last. With each exchange that ends no better it is twice
	// as many.
	retireFirst = 32
	// vanishedMost is how many epochs of one node are named; then the older half of them is
	// told by a number.
	vanishedMost = 64
	// proofsLen is how many of its own reports a node remembers to know a Proof by.
	proofsLen = 64
)

// Retired is what is over, of all nodes. The zero value is empty.
type Retired struct {
	slots  []*retirement // ascending by node
	sum    uint64
	gone   message.Hash
	recent recent[retirement]
	proofs []agreed // that this node agreed to, in its latest reports
}

// retirement is a slot.
type retirement struct {
	message.Retirement
	place *list.Element // in Retired.recent
}

// agreed is a proof, and the engine's changes when this node last agreed to it.
type agreed struct{ proof, at uint64 }

// Len returns of how many nodes something is over.
func (rt *Retired) Len() int { return len(rt.slots) }

// Sum returns a hash of everything: equal sums, equal retirements.
func (rt *Retired) Sum() uint64 { return rt.sum }

// Gone returns a hash of which lives are gone, and of their final versions: all members must agree
// on them (R7).
func (rt *Retired) Gone() message.Hash { return rt.gone }

// All returns all retirements, ascending by node. The slice is the caller's.
func (rt *Retired) All() []message.Retirement {
	all := make([]message.Retirement, len(rt.slots))
	for i, s := range rt.slots {
		all[i] = s.Retirement
	}
	return all
}

// Of returns what is over of a node, nil if nothing is. It must not be changed.
func (rt *Retired) Of(node string) *message.Retirement {
	i, ok := rt.find(node)
	if !ok {
		return nil
	}
	return &rt.slots[i].Retirement
}

func (rt *Retired) find(node string) (int, bool) {
	return slices.BinarySearchFunc(rt.slots, node, func(s *retirement, n string) int { return strings.Compare(s.Node, n) })
}

// Take merges a retirement with what is known, and returns that of before and of now. It reports
// whether they differ.
func (rt *Retired) Take(h *updates.Hasher, t message.Retirement) (before, after message.Retirement, changed bool) {
	before = message.Retirement{Node: t.Node}
	known := rt.Of(t.Node)
	if known != nil {
		before = *known
	}
	after = Merge(before, t)
	if known != nil && Covers(&before, after) && after.Gone == before.Gone && after.Final == before.Final && after.Proof == before.Proof {
		return before, after, false
	}
	rt.Set(h, after)
	return before, after, true
}

// Set puts a retirement in the place of what is known of its node.
func (rt *Retired) Set(h *updates.Hasher, t message.Retirement) {
	i, ok := rt.find(t.Node)
	if ok {
		rt.sum -= h.Retirement(&rt.slots[i].Retirement)
		rt.gone = rt.gone.Minus(h.Gone(&rt.slots[i].Retirement))
	} else {
		rt.slots = slices.Insert(rt.slots, i, &retirement{})
	}
	s := rt.slots[i]
	s.Retirement, s.place = t, rt.recent.note(s, s.place)
	rt.sum += h.Retirement(&t)
	rt.gone = rt.gone.Plus(h.Gone(&t))
}

// Choose returns retirements for a peer that has others, first those that changed last. tries is
// how many exchanges in a row have ended no better, everything that all are to come.
func (rt *Retired) Choose(tries int, everything bool, rng *rand.Rand) []message.Retirement {
	n := retireFirst << min(tries, 16)
	if everything {
		n = len(rt.slots)
	}
	chosen := rt.recent.latest(n)
	if tries%2 == 1 { // those that there was no room for, too
		rng.Shuffle(len(chosen), func(i, j int) { chosen[i], chosen[j] = chosen[j], chosen[i] })
	}
	all := make([]message.Retirement, len(chosen))
	for i, s := range chosen {
		all[i] = s.Retirement
	}
	return all
}

// Shorten makes t, which lets lives vanish, tell the older ones by a number if there are too many
// to name with those that are known. others are the lives of the node that have not vanished.
func (rt *Retired) Shorten(t *message.Retirement, others []uint64) {
	known := message.Retirement{Node: t.Node}
	if s := rt.Of(t.Node); s != nil {
		known = *s
	}
	if len(known.Vanished)+len(t.Vanished) > vanishedMost {
		all := Merge(known, *t).Vanished
		t.Before = all[len(all)-vanishedMost/2]
		t.Kept = union(known.Kept, others, func(epoch uint64) bool { return epoch <= t.Before })
	}
}

// Agree notes that this node agrees to what a proof names, at a number that grows with all that
// it learns.
func (rt *Retired) Agree(proof, at uint64) {
	if n := len(rt.proofs); n == 0 || rt.proofs[n-1].proof != proof {
		rt.proofs = append(rt.proofs[max(0, n+1-proofsLen):], agreed{proof: proof})
	}
	rt.proofs[len(rt.proofs)-1].at = at
}

// Agreed returns at which number this node last agreed to a proof, if it did.
func (rt *Retired) Agreed(proof uint64) (at uint64, ok bool) {
	for _, w := range slices.Backward(rt.proofs) {
		if w.proof == proof {
			return w.at, true
		}
	}
	return 0, false
}

// Stage is how far a replica's life has come, for all that is known.
type Stage uint8

const (
	Living   Stage = iota // it may write
	Over                  // it never writes again: its node has left or was declared lost
	Vanished              // besides, nobody needs to know of it any more
)

// Stage returns how far a replica's life has come.
func (rt *Retired) Stage(id clock.Replica) Stage {
	if len(rt.slots) == 0 { // this is asked for each batch
		return Living
	}
	switch t := rt.Of(id.Node); {
	case t == nil:
		return Living
	case HasVanished(t, id.Epoch):
		return Vanished
	case id.Epoch <= t.Gone:
		return Over
	}
	return Living
}

// HasVanished reports whether any incarnation has vanished.
func (rt *Retired) HasVanished() bool {
	return slices.ContainsFunc(rt.slots, func(s *retirement) bool { return s.Before > 0 || len(s.Vanished) > 0 })
}

// HasLeft reports whether a replica's node has left in order or was declared lost, and has not
// returned since.
func (rt *Retired) HasLeft(id clock.Replica) bool {
	t := rt.Of(id.Node)
	return t != nil && id.Epoch <= t.Gone
}

// Final returns the last version of a replica that counts, if it never writes again and
// that is known.
func (rt *Retired) Final(id clock.Replica) (clock.Version, bool) {
	if t := rt.Of(id.Node); t != nil && t.Gone == id.Epoch {
		return t.Final, true
	}
	return 0, false
}

// Check returns the first invariant that is broken, nil if all hold.
func (rt *Retired) Check(h *updates.Hasher) error {
	var sum uint64
	var gone message.Hash
	for i, s := range rt.slots {
		if i > 0 && rt.slots[i-1].Node >= s.Node {
			return errors.New("members: retirements are out of order")
		}
		sum += h.Retirement(&s.Retirement)
		gone = gone.Plus(h.Gone(&s.Retirement))
	}
	if sum != rt.sum || gone != rt.gone {
		return errors.New("members: retirements have another sum")
	}
	return nil
}
