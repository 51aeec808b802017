package state

import (
	"cmp"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/store/record"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// Most changes to a long retirement are stored as amendments, which hold only what is new.
//
// Amendments are optional records, and release 0.13 skips them. It must still know that the updates
// of the pruned incarnations are dead. So each of those keeps a mark, with its floor at its last
// version, until the retirement is stored whole again. To that release, the store is that of a node
// that has yet to hear of the latest prunings.

// rewriteRatio limits the prunings in amendments to one for this many entries of the list. It keeps
// the marks few, and the average cost of a pruning constant.
const rewriteRatio = 64

// addRetirement adds to c the changes to a retirement since it was stored.
func (st *State) addRetirement(c *record.Changes, stored *message.Retirement) {
	t := st.Retired.Of(stored.Node)
	if members.IsLong(stored) {
		if change := members.Diff(stored, t); st.canAmend(stored, &change) {
			c.Amended = append(c.Amended, change)
			st.journal.noteAmended(&change)
			for _, p := range change.Prunings {
				id := clock.Replica{Node: t.Node, Epoch: p.Epoch}
				c.Marks = append(c.Marks, record.Mark{Replica: id, Version: p.Version, Floor: p.Version, Head: p.Version})
			}
			return
		}
	}

	c.Retired = append(c.Retired, *t)
	for _, epoch := range st.journal.amended[t.Node] {
		if id := (clock.Replica{Node: t.Node, Epoch: epoch}); st.Lookup(id) == nil {
			c.Marks = append(c.Marks, record.Mark{Replica: id})
		}
	}
	delete(st.journal.amended, t.Node)
}

// canAmend reports whether a change to a stored retirement can be an amendment. It can if it only
// retires incarnations, or prunes and releases them for the first time.
func (st *State) canAmend(stored, change *message.Retirement) bool {
	isLowered := cmp.Or(cmp.Compare(change.Gone, stored.Gone), cmp.Compare(change.Final, stored.Final)) < 0
	sameEnd := change.Gone == stored.Gone && change.Final == stored.Final
	retracts := change.Retracted && (!stored.Retracted || !sameEnd)
	seals := change.Before > 0 || len(change.Vanished) != len(change.Prunings)
	isRewriteDue := len(st.journal.amended[stored.Node])+len(change.Vanished) > len(stored.Vanished)/rewriteRatio
	if isLowered || retracts || seals || isRewriteDue {
		return false
	}

	return !slices.ContainsFunc(change.Prunings, func(p message.Pruning) bool {
		isFirst := p.Turn == 0 && p.Version > 0 && !members.IsPruned(stored, p.Epoch)
		return !isFirst || st.Lookup(clock.Replica{Node: stored.Node, Epoch: p.Epoch}) != nil
	})
}

// noteAmended records that the store has an amendment.
func (j *journal) noteAmended(change *message.Retirement) {
	if j.amended == nil {
		j.amended = map[string][]uint64{}
	}
	j.amended[change.Node] = append(j.amended[change.Node], change.Vanished...)
}

// restoreAmendment loads an amendment, and drops the marks that stand for its prunings.
func (st *State) restoreAmendment(change message.Retirement) {
	st.Retired.Amend(st.hasher, change)
	st.census.Touch(change.Node)
	st.journal.noteAmended(&change)
	for _, epoch := range change.Vanished {
		st.restoreMark(record.Mark{Replica: clock.Replica{Node: change.Node, Epoch: epoch}})
	}
}
