package blob

import (
	"cmp"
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

// A holderTest reports whether a store can supply a blob. It is called concurrently.
type holderTest func(context.Context, member) bool

// hasCopy asks a store whether it has a complete copy.
func (d *download) hasCopy(ctx context.Context, m member) bool {
	return d.peers.ask(ctx, m, request{Op: opHas, Ref: d.ref}) == nil
}

// locate returns some stores that pass isHolder, in the order in which this node should read from
// them. They are in this node's zone if possible. Each reader starts with a different one.
func (d *download) locate(ctx context.Context, isHolder holderTest) members {
	stores := d.peers.members().filter(isStore).rank(d.ref)
	self := slices.IndexFunc(stores, func(m member) bool { return m.self })
	if self < 0 {
		return nil
	}

	pin, _ := d.pins.find(d.ref)
	owners := stores.choose(cmp.Or(pin.Copies, usualCopies), func(member) bool { return true })
	isNear := func(m member) bool { return m.zone == stores[self].zone }
	turn := len(stores[:self].filter(isNear))
	for _, in := range []func(member) bool{isNear, func(m member) bool { return !isNear(m) }} {
		want := min(max(len(owners.filter(in)), 1), maxLocated)
		if found := findHolders(ctx, owners.then(stores).filter(in).filter(isOther), isHolder, want); len(found) > 0 {
			return slices.Concat(found[turn%len(found):], found[:turn%len(found)])
		}
		turn = self
	}
	return nil
}

// findHolders returns the first n stores that pass isHolder. It asks twice as many in each round.
func findHolders(ctx context.Context, stores members, isHolder holderTest, n int) (found members) {
	stores = stores[:min(len(stores), maxAsked)]
	for size := n; len(found) < n && len(stores) > 0; size *= 2 {
		round := stores[:min(len(stores), size)]
		stores = stores[len(round):]
		ctx, cancel := context.WithTimeout(ctx, askTimeout)
		holders, _ := round.place(ctx, len(round), func(m member) error {
			if !isHolder(ctx, m) {
				return errMissing // even a silent store gets no second attempt
			}
			return nil
		})
		cancel()
		found = append(found, round.filter(holders.has)...)
	}
	return found[:min(len(found), n)]
}
