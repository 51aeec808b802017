package engine

import (
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bookkeeping"
)

// A process that has ended leaves its vector entry and the tombstones of its tags behind. These
// leftovers take little memory, but a collection costs each node traffic in proportion to the size
// of the cluster. So a large cluster lets them accumulate, and one collection covers a whole
// deploy.

const (
	// Leftovers wait for one Config.ReportInterval per membersPerWait members, up to maxWaits.
	membersPerWait = 4
	maxWaits       = 60

	// More leftovers than this end the wait early. Each process times the wait for itself, so
	// short-lived processes might never finish it.
	maxLeftoversPerMember = 2
)

// leftovers tracks how long the collection of leftovers has been postponed.
type leftovers struct {
	since        time.Time // when this node found the leftovers that it has, or zero
	arePostponed bool      // this node neither asks for reports nor prunes because of them
}

// reviewLeftovers decides whether the leftovers keep waiting.
func (gc *collector) reviewLeftovers(now time.Time, v members.View) {
	count := 0
	if v.Others >= gc.cfg.Mesh {
		count = gc.countLeftoverTombstones()
		for _, node := range v.With(members.PrunableFormer) {
			count += len(v.PrunableEpochs(node))
		}
	}
	if count == 0 {
		gc.leftovers = leftovers{}
		return
	}

	if gc.leftovers.since.IsZero() {
		gc.leftovers.since = now
	}
	wait := time.Duration(min(v.Others/membersPerWait, maxWaits)) * gc.cfg.ReportInterval
	areRecent := now.Sub(gc.leftovers.since).Abs() < wait
	gc.leftovers.arePostponed = areRecent && count <= maxLeftoversPerMember*v.Others
}

// countLeftoverTombstones counts the tombstones of the members' tags and metadata.
func (gc *collector) countLeftoverTombstones() (count int) {
	for _, s := range gc.state.Spaces {
		if s.Model != nil && strings.HasPrefix(s.Name, bookkeeping.ReservedPrefix) {
			count += s.Tombstones
		}
	}
	return count
}

// hasGarbage reports whether this node has something to collect or prune that should not wait.
func (gc *collector) hasGarbage(v members.View) bool {
	if len(gc.emptied) > 0 {
		return true
	}
	if gc.leftovers.arePostponed {
		return gc.state.CountDead() > gc.countLeftoverTombstones()
	}
	return gc.state.CountDead() > 0 || v.Has(members.PrunableFormer)
}
