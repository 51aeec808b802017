package state

import (
	"maps"
	"math"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// Floors and prunings say exactly which collected deletes a node may have missed. A peer whose A
// covers them can name the values that they deleted, whether or not it is clean. So a resync joins
// the two accounted vectors along with the two states, and most repairs need no
// majority. The deletes for which no peer can account become a debt; see debts.go.

// An Account is a peer's accounted vector, at the start of a resync.
type Account struct {
	vector *vector.Vector
	below  clock.Vector           // where A is below the vector, with versions above 0
	missed map[clock.Replica]bool // the replicas of which it accounts for no version
	doubts *message.Doubts
}

// AccountOf returns the account in an ACK whose sender has the vector theirs, or nil if it has
// none.
func AccountOf(theirs *vector.Vector, ack *message.Message) *Account {
	a := &Account{vector: theirs, doubts: ack.Doubts}
	switch {
	case ack.Clean:
		return a
	case ack.Account == nil:
		return nil
	}

	a.below = clock.NewVector(slices.Clone(ack.Account.Below))
	a.missed = map[clock.Replica]bool{}
	for _, x := range ack.Account.Below {
		if x.Version == 0 {
			a.missed[x.Replica] = true
		}
	}
	return a
}

// of returns the peer's A for a replica that is not pruned.
func (a *Account) of(id clock.Replica) clock.Version {
	if below := a.below.Version(id); below > 0 || a.missed[id] {
		return below
	}
	return a.vector.Version(id)
}

// Covers reports whether the peer's A covers d.
func (a *Account) Covers(d clock.Dot) bool { return d.Version <= a.of(d.Replica) }

// OwnAccount returns the account that this node gives while it is dirty. It returns nil if an
// update was withdrawn, because A then does not apply to every key.
func (st *State) OwnAccount() *message.Account {
	if st.HasExemptions() {
		return nil
	}

	account := new(message.Account)
	for _, r := range st.Replicas {
		isExact := r.Accounted == r.Version || r.ID == st.Self // it has applied its own deletes
		if !isExact && !r.Pruned && !st.hasMissed(r.ID) {
			account.Below = append(account.Below, clock.Entry{Replica: r.ID, Version: r.Accounted})
		}
	}
	for _, id := range st.missedPrunings() {
		account.Below = append(account.Below, clock.Entry{Replica: id})
	}
	return account
}

// AdoptAccount raises A to the account of a peer whose state this node has joined.
func (st *State) AdoptAccount(a *Account) {
	for _, d := range a.vector.Entries() {
		if r := st.Lookup(d.Replica); r != nil && a.of(r.ID) > r.Accounted {
			st.journal.touch(r)
			st.setAccounted(r, a.of(r.ID))
		}
	}
}

// AdoptPrunings records that this node no longer misses the prunings that an account covers. The
// two nodes must know of the same prunings, and have just joined their states.
func (st *State) AdoptPrunings(a *Account) {
	still := map[clock.Replica]bool{}
	for id := range a.missed { // order: the replicas are independent
		if st.hasMissed(id) {
			still[id] = true
		}
	}
	st.need.missed = missedPrunings{ids: still}
}

// missedPrunings is the set of replicas that were pruned before A covered them. A revival does not
// make up for that.
type missedPrunings struct {
	ids map[clock.Replica]bool
	all bool // any pruning may have been missed
}

// maxMissedPrunings limits the prunings that a node lists as missed. A new node misses them all.
const maxMissedPrunings = 1024

// The store keeps the missed prunings as exemptions that match no update, because those last as
// long as the need for a resync. It has one mark for each replica, and the marks below. They are
// part of the storage format.
const (
	missedMark   = math.MaxUint64 - iota // a pruning was missed
	listedMark                           // the store lists the replicas; release 0.14 did not
	overflowMark                         // the list is incomplete
)

func (st *State) markOf(id clock.Replica) uint64 { return st.hashOfDot(clock.Dot{Replica: id}) }

// mark stores an exemption that matches no update.
func (st *State) mark(hash uint64) {
	before := len(st.accounting.exempt)
	st.exempt(hash)
	st.need.marks += len(st.accounting.exempt) - before
}

// addMissed records prunings that A did not cover.
func (st *State) addMissed(ids []clock.Replica) {
	st.mark(missedMark)
	st.mark(listedMark)

	missed := &st.need.missed
	if missed.all || len(missed.ids)+len(ids) > maxMissedPrunings {
		*missed = missedPrunings{all: true}
		st.mark(overflowMark)
		return
	}

	if missed.ids == nil {
		missed.ids = map[clock.Replica]bool{}
	}
	for _, id := range ids {
		missed.ids[id] = true
		st.mark(st.markOf(id))
	}
}

// restoreMissed rebuilds the set of missed prunings from the stored marks.
func (st *State) restoreMissed() {
	exempt := st.accounting.exempt
	if !exempt[missedMark] {
		return
	}
	for _, hash := range []uint64{missedMark, listedMark, overflowMark} {
		if exempt[hash] {
			st.need.marks++
		}
	}

	ids := map[clock.Replica]bool{}
	for _, id := range st.allPrunings() {
		if exempt[st.markOf(id)] {
			ids[id] = true
		}
	}
	st.need.marks += len(ids)
	st.need.missed = missedPrunings{ids: ids}
	st.need.missed.all = exempt[overflowMark] || !exempt[listedMark]
}

// hasMissed reports whether a replica was pruned before A covered it.
func (st *State) hasMissed(id clock.Replica) bool {
	if !st.need.missed.all {
		return st.need.missed.ids[id]
	}
	_, wasPruned := st.Retired.Pruning(id)
	return wasPruned
}

// missedPrunings returns the sorted replicas for which hasMissed is true, except for the prunings
// of old stores, which have no version.
func (st *State) missedPrunings() []clock.Replica {
	if st.need.missed.all {
		return st.allPrunings()
	}
	return slices.SortedFunc(maps.Keys(st.need.missed.ids), clock.Replica.Compare)
}

// allPrunings returns the sorted replicas that have been pruned with a version, even if they were
// revived since.
func (st *State) allPrunings() (ids []clock.Replica) {
	for _, t := range st.Retired.All() {
		for _, p := range t.Prunings {
			ids = append(ids, clock.Replica{Node: t.Node, Epoch: p.Epoch})
		}
	}
	return ids
}
