package blob

import (
	"context"
	"slices"
	"time"
)

const (
	// maxLocated is the number of holders among which readers divide themselves, and usualCopies the number
	// that they look for if they know no pin.
	maxLocated  = 8
	usualCopies = 3

	// maxAsked limits the stores that a reader asks in advance, in its zone and again in the others.
	maxAsked = 32
	// askTimeout limits one round of those requests.
	askTimeout = 2 * time.Second
)

// locate returns some stores that have a complete copy, in the order in which this node should read from
// them. They are in this node's zone if possible. Each reader starts with a different one.
func (p *peers) locate(ctx context.Context, ref Ref, copies int) members {
	stores := p.members().filter(isStore).rank(ref)
	self := slices.IndexFunc(stores, func(m member) bool { return m.self })
	if self < 0 || len(stores) <= 2 {
		return nil
	}
	owners := stores.choose(copies, func(member) bool { return true })
	isNear := func(m member) bool { return m.zone == stores[self].zone }
	turn := len(stores[:self].filter(isNear))
	for _, in := range []func(member) bool{isNear, func(m member) bool { return !isNear(m) }} {
		want := min(max(len(owners.filter(in)), 1), maxLocated)
		if found := p.findHolders(ctx, owners.then(stores).filter(in).filter(isOther), ref, want); len(found) > 0 {
			return slices.Concat(found[turn%len(found):], found[:turn%len(found)])
		}
		turn = self
	}
	return nil
}

// findHolders returns the first n stores that have a complete copy. It asks twice as many in each round.
func (p *peers) findHolders(ctx context.Context, stores members, ref Ref, n int) (found members) {
	stores = stores[:min(len(stores), maxAsked)]
	for size := n; len(found) < n && len(stores) > 0; size *= 2 {
		round := stores[:min(len(stores), size)]
		stores = stores[len(round):]
		ctx, cancel := context.WithTimeout(ctx, askTimeout)
		holders, _ := round.place(ctx, len(round), func(m member) error {
			if p.ask(ctx, m, request{header: header{Op: opHas, Ref: ref}}) != nil {
				return errMissing // even a silent store gets no second attempt
			}
			return nil
		})
		cancel()
		found = append(found, round.filter(holders.has)...)
	}
	return found[:min(len(found), n)]
}
