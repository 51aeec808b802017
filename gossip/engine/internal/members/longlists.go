package members

import (
	"cmp"
	"math"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A retirement lists every pruned incarnation of its node, because no shorter form can distinguish
// an incarnation whose updates are dead from one that the cluster has never seen. Once the list is
// too long for an exchange, the record is handled in parts. Each part is a valid retirement itself.
//
//   - A merge visits only the range of epochs that the other record lists.
//   - Exchanges carry the latest changes, each with the proof of its own pruning.
//   - Pages carry ranges of epochs, newest first.
//
// The record's own proof is then [message.NoProof], so that copies become equal whichever parts
// they were merged from. The lists are shared with messages and snapshots, so they only grow at the
// end, or are replaced.

const (
	// maxListedEpochs limits the pruned epochs of a record that is not long.
	maxListedEpochs = 1024
	// listedEpochSize is the encoded size of a listed epoch in bytes, with a margin.
	listedEpochSize = 32
	// maxListChanges is the number of changes to a long record that exchanges can deliver.
	maxListChanges = 16
)

// MaxListed returns the number of pruned epochs beyond which a record is long, if an exchange has
// room bytes for it.
func MaxListed(room int) int { return min(maxListedEpochs, EpochsIn(room)) }

// EpochsIn returns the number of pruned epochs that fit in room bytes.
func EpochsIn(room int) int { return max(2, room/listedEpochSize) }

// IsLong reports whether t is handled in parts. A long record stays long.
func IsLong(t *message.Retirement) bool { return t.Proof == message.NoProof }

// WithoutPrunings returns the part of t that says which incarnations are retired.
func WithoutPrunings(t *message.Retirement) message.Retirement {
	return message.Retirement{Node: t.Node, Gone: t.Gone, Final: t.Final, Retracted: t.Retracted}
}

// Slice returns t with Vanished and Prunings limited to an inclusive range of epochs.
func Slice(t *message.Retirement, from, through uint64) message.Retirement {
	part := *t
	i, j := findRange(t.Vanished, from, through, epochItself)
	part.Vanished = t.Vanished[i:j:j]
	i, j = findRange(t.Prunings, from, through, epochOfPruning)
	part.Prunings = t.Prunings[i:j:j]
	return part
}

func epochItself(epoch uint64) uint64 { return epoch }

func epochOfPruning(p message.Pruning) uint64 { return p.Epoch }

// findRange returns the bounds of the elements of a sorted list in an inclusive range of epochs.
func findRange[T any](list []T, from, through uint64, epochOf func(T) uint64) (i, j int) {
	compare := func(x T, epoch uint64) int { return cmp.Compare(epochOf(x), epoch) }
	i, _ = slices.BinarySearchFunc(list, from, compare)
	j, found := slices.BinarySearchFunc(list, through, compare)
	return i, max(i, j+oneIf(found))
}

// mergeRange is [Merge] for a long record, and a record t that does not raise its bound. It may
// append to the lists of long. With inPlace, it may also overwrite them.
func mergeRange(long, t *message.Retirement, inPlace bool) message.Retirement {
	from, through := uint64(math.MaxUint64), uint64(0)
	if n := len(t.Vanished); n > 0 {
		from = t.Vanished[0]
		through = t.Vanished[n-1]
	}
	if n := len(t.Prunings); n > 0 {
		from = min(from, t.Prunings[0].Epoch)
		through = max(through, t.Prunings[n-1].Epoch)
	}

	var m message.Retirement
	own := Slice(long, from, through)
	overlaps := from <= own.Before || len(own.Vanished)+len(own.Prunings) > 0
	if overlaps {
		m = Merge(own, *t)
	} else { // a fast path for pages, whose entries are all new
		m = Merge(own, Slice(t, 1, 0))
		m.Vanished = t.Vanished
		m.Prunings = t.Prunings
	}
	m.Proof = message.NoProof
	i, j := findRange(long.Vanished, from, through, epochItself)
	m.Vanished = splice(long.Vanished, i, j, m.Vanished, inPlace)
	i, j = findRange(long.Prunings, from, through, epochOfPruning)
	m.Prunings = splice(long.Prunings, i, j, m.Prunings, inPlace)
	return m
}

// splice returns list with list[i:j] replaced by part. Without inPlace, it overwrites no element.
func splice[T comparable](list []T, i, j int, part []T, inPlace bool) []T {
	old := list[i:j]
	switch {
	case slices.Equal(old, part):
		return list
	case j == len(list) && len(part) > len(old) && slices.Equal(old, part[:len(old)]):
		return append(list, part[len(old):]...)
	case inPlace:
		return slices.Replace(list, i, j, part...)
	}
	return slices.Concat(list[:i], part, list[j:])
}

// Diff returns the part of after that an earlier state of the record lacks. It has the bound only
// if that has changed. If the lists have only been appended to, Diff visits just the new entries.
func Diff(before, after *message.Retirement) message.Retirement {
	d := WithoutPrunings(after)
	d.Proof = after.Proof
	if after.Before != before.Before || !slices.Equal(after.Kept, before.Kept) {
		d.Before = after.Before
		d.Kept = after.Kept
	}

	d.Prunings = newEntries(before.Prunings, after.Prunings, epochOfPruning)
	var pruned []uint64 // the epochs that were pruned again, at another version or turn
	for _, p := range d.Prunings {
		if !p.IsRevived() && IsPruned(before, p.Epoch) {
			pruned = append(pruned, p.Epoch)
		}
	}
	added := newEntries(before.Vanished, after.Vanished, epochItself)
	d.Vanished = union(added, pruned, func(uint64) bool { return true })
	return d
}

// newEntries returns the elements of after that before lacks. Both lists are sorted by epoch.
func newEntries[T comparable](before, after []T, epochOf func(T) uint64) (all []T) {
	if n := len(before); n > 0 && n <= len(after) && &before[0] == &after[0] {
		return slices.Clone(after[n:])
	}
	for _, x := range after {
		for len(before) > 0 && before[0] != x && epochOf(before[0]) <= epochOf(x) {
			before = before[1:]
		}
		if len(before) > 0 && before[0] == x {
			before = before[1:]
		} else {
			all = append(all, x)
		}
	}
	return all
}

// listsAny reports whether t prunes or revives any incarnation.
func listsAny(t *message.Retirement) bool {
	return t.Before > 0 || len(t.Vanished) > 0 || len(t.Prunings) > 0
}

// A listChange is a recent change to the lists of a long record.
type listChange struct {
	part message.Retirement
	at   uint64 // Table.changes afterward
}

// rememberChange keeps the latest change to a long record for exchanges. It omits prunings without
// a proof, which would cost a resync even on the nodes that agreed to them.
func (rt *Retirements) rememberChange(part message.Retirement) {
	lacksProof := part.Proof == message.NoProof && (len(part.Vanished) > 0 || part.Before > 0)
	isTooLarge := max(len(part.Vanished), len(part.Prunings)) > rt.MaxListed
	if !listsAny(&part) || lacksProof || isTooLarge {
		return
	}

	if rt.listChanges == nil {
		rt.listChanges = map[string][]listChange{}
	}
	all := rt.listChanges[part.Node]
	kept := all[max(0, len(all)+1-maxListChanges):]
	rt.listChanges[part.Node] = append(kept, listChange{part, rt.changes})
}

// forExchange returns the records in slots. In place of a long record, it returns the part without
// prunings, and then the changes after the table's change number since, latest first.
func (rt *Retirements) forExchange(slots []*tableSlot, since uint64) []message.Retirement {
	all := make([]message.Retirement, 0, len(slots))
	for _, s := range slots {
		t := s.record.(*message.Retirement)
		if !IsLong(t) {
			all = append(all, *t)
			continue
		}

		first := WithoutPrunings(t)
		first.Proof = message.NoProof
		if t.Gone > 0 && t.Gone <= t.Before { // its node must learn at once that Final cannot be raised
			first.Before = t.Before
			first.Kept = t.Kept
		}
		all = append(all, first)
		for _, c := range slices.Backward(rt.listChanges[t.Node]) {
			if c.at > since {
				all = append(all, c.part)
			}
		}
	}
	return all
}

// NewestPart returns the part of t with its newest n pruned epochs below the given one. It reports
// whether older ones remain. Only the first part, below [math.MaxUint64], has the bound.
func NewestPart(t *message.Retirement, below uint64, n int) (part message.Retirement, more bool) {
	end, _ := slices.BinarySearch(t.Vanished, below)
	more = end > n
	var from uint64
	if more {
		from = t.Vanished[end-n]
	}
	if below == math.MaxUint64 {
		return Slice(t, from, below), more
	}

	part = Slice(t, from, below-1)
	part.Before = 0
	part.Kept = nil
	return part, more
}

// HashBelow returns a hash of the prunings that t lists below an epoch.
func HashBelow(h *updates.Hasher, t *message.Retirement, epoch uint64) uint64 {
	part := Slice(t, 0, epoch-1)
	return h.Retirement(&message.Retirement{Vanished: part.Vanished, Prunings: part.Prunings})
}

// Amend merges a stored change into a long record, while a state is being loaded. It is faster than
// [Retirements.Merge], but leaves the table's sum outdated until [Retirements.Rehash].
func (rt *Retirements) Amend(h *updates.Hasher, t message.Retirement) {
	known := rt.Of(t.Node)
	if known == nil {
		known = &message.Retirement{Node: t.Node}
	}
	rt.set(h, mergeRange(known, &t, true), 0)
}

// Rehash computes the hashes that [Retirements.Amend] has left out.
func (rt *Retirements) Rehash(h *updates.Hasher) {
	for _, s := range rt.slots {
		if s.hash == 0 {
			rt.Set(h, *s.record.(*message.Retirement))
			rt.ForgetSums() // they don't describe any state of the table
		}
	}
}
