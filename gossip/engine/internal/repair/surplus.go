package repair

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// MaxSurplus is the largest number of updates that [Comparer.Surplus] returns.
const MaxSurplus = 3

// A term is one update's share of the hash of a range.
type term struct {
	version clock.Version
	hash    message.Hash
}

// Surplus returns, in order, up to three updates whose removal would make this node's hash of a
// short range equal to the peer's. Hashes are sums, so if the peer lacks only those updates, the
// two hashes differ by their sum. The rest of the range then has equal hashes, and needs no
// comparison.
//
// It returns nil if the range must be listed: it differs in another way, has a damaged update, or
// has more than maxBytes of keys and values to check for damage.
func (c *Comparer) Surplus(theirs message.ReplicaHash, maxBytes int) []*model.Update {
	r, ok := c.Lookup(theirs.Replica)
	if !ok || r.Version < theirs.Through {
		return nil
	}

	terms := c.intactTerms(&r, RangeOf(theirs), maxBytes)
	var own message.Hash
	for _, t := range terms {
		own = own.Plus(t.hash)
	}
	if stored, _ := c.hashOf(&r, theirs.From, theirs.Through); stored != own {
		return nil // damage has moved an update to another space
	}

	var surplus []*model.Update
	for _, version := range findSum(terms, own.Minus(theirs.Hash)) {
		en, _ := r.Log.Get(version)
		surplus = append(surplus, en.Update)
	}
	return surplus
}

// intactTerms returns a hash term for each of the space's updates in a range. It returns nil if one
// of those updates is damaged, or if their keys and values exceed the given bytes.
func (c *Comparer) intactTerms(r *Replica, rng message.Range, bytes int) []term {
	var terms []term
	for en := range r.Log.ScanSpace(c.Space, rng.From, rng.Through) {
		u := en.Update
		bytes -= len(u.Key) + len(u.Value)
		if bytes < 0 || c.Hasher.IsDamaged(en) {
			return nil
		}
		terms = append(terms, term{u.Version, c.Hasher.Member(u.Dot, en.Content)})
	}
	return terms
}

// filterSize makes the filter in findSum reject about 99% of the lookups in a full range.
const filterSize = 1 << 14

// findSum returns the versions of up to three terms that add up to sum, in order, or nil. It tries
// every pair, which takes less time than listing the range. A fourth term would take much longer.
func findSum(terms []term, sum message.Hash) []clock.Version {
	earlier := make(map[message.Hash]clock.Version, len(terms))
	var filter [filterSize]bool // the low bits of the hashes in earlier

	for i, last := range terms {
		rest := sum.Minus(last.hash)
		if rest == (message.Hash{}) {
			return []clock.Version{last.version}
		}
		if first, ok := earlier[rest]; ok {
			return []clock.Version{first, last.version}
		}

		for _, middle := range terms[:i] {
			wanted := rest.Minus(middle.hash)
			if !filter[wanted.Lo%filterSize] {
				continue
			}
			if first, ok := earlier[wanted]; ok && first < middle.version {
				return []clock.Version{first, middle.version, last.version}
			}
		}

		earlier[last.hash] = last.version
		filter[last.hash.Lo%filterSize] = true
	}
	return nil
}

// RangeOf returns the range that a hash covers.
func RangeOf(h message.ReplicaHash) message.Range {
	return message.Range{Replica: h.Replica, From: h.From, Through: h.Through}
}
