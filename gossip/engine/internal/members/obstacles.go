package members

import (
	"fmt"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
)

// An Obstacle is a reason why collection is waiting.
type Obstacle struct {
	Node   string // the node that it waits for; empty if there is no single one
	Reason string // a description for operators, which includes the node's name
}

// Obstacles returns everything that holds back the stable time, as of the latest view. It takes
// O(nodes).
func (c *Census) Obstacles(h *updates.Hasher) (all []Obstacle) {
	var sum tally
	c.walk(&c.root, 0, func(s *status) {
		t := c.tallyOf(s, h)
		sum.add(&t)
	})
	v := c.viewOf(&sum)
	add := func(node, format string, args ...any) {
		all = append(all, Obstacle{node, fmt.Sprintf(format, args...)})
	}
	for i, voters := range sum.voters {
		if !v.HasMajority() && !v.isMajorityOf(i) {
			add("", "%d of %d known nodes are members: no majority", sum.votes[i], voters)
			break
		}
	}
	if id := v.awaited(); id != (clock.Replica{}) {
		add(id.Node, "updates of %v, no member's, are known to exist and not here", id)
	}
	c.walk(&c.root, 0, func(s *status) {
		if why := v.objection(s, h); why != "" {
			add(s.id.Node, why, s.id.Node)
		}
	})
	return all
}

// objection returns why collection is waiting for a node, or "" if it is not. The result is a
// format string that takes the node's name.
func (v View) objection(s *status, h *updates.Hasher) string {
	switch {
	case s.self:
	case s.absent:
		return "%s has not reported, and seems to have failed"
	case !s.member:
		if !v.HasMajority() && v.census.tallyOf(s, h).voters != [2]int{} {
			return "%s is unreachable, and counts toward the majority until it returns or is retired"
		}
	case s.report == nil:
		return "%s has not reported"
	case s.behind:
		return "not all of %s is known here"
	case s.report.View != v.Hash:
		return "%s reported with other members"
	case s.report.Outside != v.Outside:
		return "%s reported with other updates of former members"
	case s.report.Safe == 0:
		return "%s had not heard from all others when it reported"
	case s.report.HLC <= v.census.at.OverdueBefore:
		return "%s has not reported recently"
	}
	return ""
}
