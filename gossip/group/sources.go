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
	accepted bool             // Host.Forget has been called since a holder was last live
}

// update takes ownership of the entries of the other members. It returns the departed members if their data is
// lost and the loss has been accepted.
func (s *sources) update(h *Host, listed map[string]entry) (lost []string) {
	if s.departed == nil {
		s.departed = map[string]bool{}
	}
	for node, old := range s.listed {
		if _, ok := listed[node]; !ok && !h.mayHaveExpired(node, old) {
			s.departed[node] = true
		}
	}
	s.listed = listed

	hasHolder := false
	for node, e := range listed {
		delete(s.departed, node)
		hasHolder = hasHolder || e.Holder
		if e.Holder && h.isLive(node, e) {
			s.accepted = false
		}
	}
	if hasHolder || !s.accepted {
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
