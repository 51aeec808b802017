package blob

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/node/roster"
)

// A member is a node that may hold a copy.
type member struct {
	name, zone string
	self       bool
	tier       tier
	isLast     bool // no other member was left when a selection took this one
}

// A tier orders members by their chance of answering. Each tier is used only after the earlier ones.
type tier int

const (
	knownStore   tier = iota
	unknownStore      // it is not known to have a store, but may have just opened one
	lastResort        // it has been silent, and now gets the full timeout for the dial
	stuckStore        // it has been stuck, and now gets the full timeout for the work too
	onlyChoice        // giving up would gain nothing, so the caller waits until its context ends
)

func isStore(m member) bool      { return m.tier == knownStore }
func isOther(m member) bool      { return !m.self }
func isOtherStore(m member) bool { return isStore(m) && isOther(m) }

// members is a list in order of preference. Its methods do not modify it.
type members []member

func (all members) filter(keep func(member) bool) members {
	return slices.DeleteFunc(slices.Clone(all), func(m member) bool { return !keep(m) })
}

func (all members) has(m member) bool {
	return slices.ContainsFunc(all, m.is)
}

// then appends the members of rest that are not in all.
func (all members) then(rest members) members {
	return slices.Concat(all, rest.filter(func(m member) bool { return !all.has(m) }))
}

// rank returns the members in the order of gossip.Node.Owners for a blob.
func (all members) rank(ref Ref) members {
	score := roster.Scorer(string(ref.Hash[:]))
	return slices.SortedFunc(slices.Values(all), func(a, b member) int { return cmp.Compare(score(b.name), score(a.name)) })
}

// zones returns the number of different zones.
func (all members) zones() int {
	zones := map[string]bool{}
	for _, m := range all {
		zones[m.zone] = true
	}
	return len(zones)
}

// choose returns up to n members for which accept returns true, from as many zones as possible.
func (all members) choose(n int, accept func(member) bool) members {
	s := selection{left: slices.Clone(all)}
	for len(s.chosen) < n && len(s.left) > 0 {
		if m := s.take(); !accept(m) {
			s.drop(m)
		}
	}
	return s.chosen
}

// place is like choose for requests. It keeps as many of them in flight as it still needs successes, and
// tries a silent or stuck member again after all others. It stops if ctx ends or try returns errUnpinned.
func (all members) place(ctx context.Context, n int, try func(member) error) (placed members, failed failures) {
	type result struct {
		member member
		err    error
	}
	s, results := selection{left: slices.Clone(all)}, make(chan result)
	for inFlight := 0; ; inFlight-- {
		for ; len(s.chosen) < n && len(s.left) > 0 && ctx.Err() == nil; inFlight++ {
			go func(m member) { results <- result{m, try(m)} }(s.take())
		}
		if inFlight == 0 {
			return s.chosen, failed
		}
		r := <-results
		if r.err == nil {
			s.markStore(r.member)
			continue
		}
		s.drop(r.member)
		retry, deservesRetry := r.member.retry(r.err)
		switch {
		case errors.Is(r.err, errUnpinned):
			s.left = nil
		case deservesRetry:
			s.left = append(s.left, retry)
		case ctx.Err() == nil && !errors.Is(r.err, gossip.ErrNoService) && !errors.Is(r.err, errors.ErrUnsupported):
			failed.add(r.member.name, r.err)
		}
	}
}

// A selection takes members in order, except that a zone gets a second one only when every zone has one.
type selection struct {
	left, chosen members
}

// take moves the next member from left, which must not be empty, to chosen.
func (s *selection) take() member {
	inZone := map[string]int{}
	for _, m := range s.chosen {
		inZone[m.zone]++
	}
	m := slices.MinFunc(s.left, func(a, b member) int {
		return cmp.Or(cmp.Compare(a.tier, b.tier), cmp.Compare(inZone[a.zone], inZone[b.zone]))
	})
	s.left = slices.DeleteFunc(s.left, m.is)
	m.isLast = len(s.left) == 0
	s.chosen = append(s.chosen, m)
	return m
}

// markStore records that a chosen member has a store. Otherwise, a later selection would prefer the
// stores that have become known since, and would send them the blob too.
func (s *selection) markStore(m member) {
	if m.tier == unknownStore {
		i := slices.IndexFunc(s.chosen, m.is)
		s.chosen[i].tier = knownStore
	}
}

// drop removes a member that has failed from chosen.
func (s *selection) drop(m member) { s.chosen = slices.DeleteFunc(s.chosen, m.is) }

func (m member) is(other member) bool { return m.name == other.name }

// retry reports whether a member that has failed should be tried again after all others, and returns it with the
// tier for that attempt.
func (m member) retry(err error) (_ member, ok bool) {
	switch {
	case errors.Is(err, errStuck) && m.tier < stuckStore:
		m.tier = stuckStore
	case errors.Is(err, errSilent) && isStore(m):
		m.tier = lastResort
	default:
		return m, false
	}
	return m, true
}

// withoutRetry hides errStuck from place, for a caller that has other work to do instead of waiting.
func withoutRetry(err error) error {
	if errors.Is(err, errStuck) {
		return errors.New(err.Error())
	}
	return err
}
