package group

import (
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// sources tracks the members that a new copy may be fetching from. The copy waits for all data that a member has
// reported, even after that member has handed it off and left. If the successor is lost, Host.Forget names only
// the successor, but must end the wait for both.
type sources struct {
	listed   map[string]entry // the other members at the last update
	departed map[string]bool  // the former members whose copies cannot return
	expired  map[string]bool  // the in-memory holders that were unlisted while their nodes were down
	accepted bool             // Host.Forget has been called since a holder was last live
}

// update takes ownership of the entries of the other members. It returns the departed members if their data is
// lost and the loss has been accepted, by Host.Forget or by the parent's retirement of a holder.
func (s *sources) update(h *Host, listed map[string]entry, mayMissHolder bool) (lost []string) {
	if s.departed == nil {
		s.departed = map[string]bool{}
		s.expired = map[string]bool{}
	}
	for node, old := range s.listed {
		if _, ok := listed[node]; ok {
			continue
		}
		if !h.mayHaveExpired(node, old) {
			s.departed[node] = true
		} else if old.Holder {
			s.expired[node] = true
		}
	}
	s.listed = listed

	hasHolder := false
	for node, e := range listed {
		delete(s.departed, node)
		delete(s.expired, node)
		hasHolder = hasHolder || e.Holder
		if e.Holder && h.isLive(node, e) {
			s.accepted = false
		}
	}
	if hasHolder {
		return nil
	}

	// As on any starting node, only a local call gives up a source. A retirement that arrives by
	// gossip may be the source's own, after a handoff to a member that this node has never seen.
	for node := range s.expired {
		if !mayMissHolder && h.isGivenUp(node) && h.parent.HasRetired(node) {
			lost = append(lost, node)
		}
	}
	// Without Forget, the wait continues while any unlisted holder may still return.
	allGivenUp := len(lost) > 0 && len(lost) == len(s.expired)
	if !s.accepted && !allGivenUp {
		return nil
	}
	for node := range s.departed {
		lost = append(lost, node)
	}
	return lost
}

// mayHaveExpired reports whether an entry may have been deleted because its node is unreachable, so that the
// copy can still return.
func (h *Host) mayHaveExpired(node string, deleted entry) bool {
	isLiveOrLeft := func(m gossip.Member) bool { return m.Name == node && (m.Live() || m.State == transport.Left) }
	return !deleted.Stored && !slices.ContainsFunc(h.node.Members(), isLiveOrLeft)
}

// noteForget records a call of Host.Forget for the next refresh.
func (g *Group) noteForget() {
	g.refreshing.Lock()
	defer g.refreshing.Unlock()
	g.sources.accepted = true
}
