package engine

import (
	"maps"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/record"
)

// absentMembers holds the members that an earlier incarnation stored, and that membership has not reported since
// the restart. Confirmation counts them as if they had failed at the restart.
type absentMembers struct {
	epochs map[string]uint64 // the last known epoch of each member, or 1 if it is unknown
	since  time.Time
}

// recordMember records that membership has reported a node, or that the node's epoch has changed.
func (ro *roster) recordMember(name string) {
	if epoch, ok := ro.absent.epochs[name]; ok {
		delete(ro.absent.epochs, name)
		ro.recordFormer(name, epoch)
	}
	ro.state.journal.member(name)
}

// recordFormer records that an incarnation of a node has been a member. The node may be running behind
// a partition, so it counts toward the majority until it leaves or is excluded, even if it never
// wrote (R7).
func (ro *roster) recordFormer(name string, epoch uint64) {
	if ro.seats.IsExcluded(name) || len(ro.former) >= ro.cfg.MaxPeers {
		return
	}
	ro.former[name] = max(ro.former[name], epoch)
	ro.state.census.Touch(name)
}

// formerRecords returns the records of all former members that have not left.
func (ro *roster) formerRecords() (all []clock.Replica) {
	for _, name := range slices.Sorted(maps.Keys(ro.former)) {
		if id := (clock.Replica{Node: name, Epoch: ro.former[name]}); !ro.state.retired.HasLeft(id) {
			all = append(all, id)
		}
	}
	return all
}

// memberRecord returns the record to store for a node. Its epoch is 0 if the node is not a member.
func (ro *roster) memberRecord(name string) clock.Replica {
	if p := ro.peers.byName[name]; p != nil && p.state != PeerRemoved && !p.isStreamPeer() {
		return clock.Replica{Node: name, Epoch: max(p.epoch, 1)}
	}
	return clock.Replica{Node: name, Epoch: ro.absent.epochs[name]}
}

// memberRecords returns the records of all members, including the absent ones.
func (ro *roster) memberRecords() (all []clock.Replica) {
	names := slices.Sorted(maps.Keys(ro.absent.epochs))
	for _, p := range ro.peers.all {
		names = append(names, p.name)
	}
	for _, name := range names {
		if m := ro.memberRecord(name); m.Epoch > 0 {
			all = append(all, m)
		}
	}
	return all
}

// restoreMembers loads the members of a record as absent, and its former members.
func (ro *roster) restoreMembers(c *record.Changes) {
	for _, m := range c.Members {
		if ro.absent.epochs == nil {
			ro.absent.epochs = map[string]uint64{}
		}
		if ro.absent.epochs[m.Node] = m.Epoch; m.Epoch == 0 {
			delete(ro.absent.epochs, m.Node)
		}
		ro.state.census.Touch(m.Node)
	}
	for _, m := range c.Former {
		if ro.former[m.Node] = m.Epoch; m.Epoch == 0 {
			delete(ro.former, m.Node)
		}
		ro.state.census.Touch(m.Node)
	}
}

// absentNames returns the sorted names of the absent members that still count. If the cluster
// excluded a member before the restart, its RemoveAfter period starts at the recorded time of
// failure.
func (ro *roster) absentNames(now time.Time) (names []string) {
	for name, epoch := range ro.absent.epochs { // order: sorted below
		failedFor := now.Sub(ro.absent.since)
		if ro.seats.IsExcluded(name) {
			failedFor = max(failedFor, ro.time.clusterTime(now).Sub(ro.seats.Of(name).Failed.Time()))
		}
		if failedFor < ro.cfg.RemoveAfter && !ro.state.retired.HasLeft(clock.Replica{Node: name, Epoch: epoch}) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// MissesMembers reports whether membership has yet to report some member that was stored before the
// restart, and that still counts.
func (e *Engine) MissesMembers(now time.Time) bool { return len(e.roster.absentNames(now)) > 0 }

// forgetAbsent forgets the absent members once RemoveAfter has passed since the restart.
func (ro *roster) forgetAbsent(now time.Time) {
	if now.Sub(ro.absent.since) >= ro.cfg.RemoveAfter {
		for _, name := range slices.Sorted(maps.Keys(ro.absent.epochs)) {
			ro.recordMember(name)
		}
	}
}
