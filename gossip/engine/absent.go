package engine

import (
	"maps"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/record"
)

// absent holds the members that an earlier incarnation stored, and that membership has not reported since
// the restart. Confirmation counts them as if they had failed at the restart.
type absent struct {
	epochs map[string]uint64 // the last known epoch of each member, or 1 if it is unknown
	since  time.Time
}

// noteMember records that membership has reported a node, or that the node's epoch has changed.
func (e *membership) noteMember(name string) {
	if epoch, ok := e.absent.epochs[name]; ok {
		delete(e.absent.epochs, name)
		e.noteFormer(name, epoch)
	}
	e.journal.member(name)
}

// noteFormer records that an incarnation of a node has been a member. The node may be running behind
// a partition, so it counts toward the majority until it leaves or is excluded, even if it never
// wrote (R7).
func (e *membership) noteFormer(name string, epoch uint64) {
	if e.seats.IsExcluded(name) || len(e.removed) >= e.cfg.MaxPeers {
		return
	}
	e.removed[name] = max(e.removed[name], epoch)
	e.census.Touch(name)
}

// formerRecords returns the records of all former members that have not left.
func (e *membership) formerRecords() (all []clock.Replica) {
	for _, name := range slices.Sorted(maps.Keys(e.removed)) {
		if id := (clock.Replica{Node: name, Epoch: e.removed[name]}); !e.retired.HasLeft(id) {
			all = append(all, id)
		}
	}
	return all
}

// memberRecord returns the record to store for a node. Its epoch is 0 if the node is not a member.
func (e *membership) memberRecord(name string) clock.Replica {
	if p := e.peers[name]; p != nil && p.state != PeerRemoved && !p.isGuest() {
		return clock.Replica{Node: name, Epoch: max(p.epoch, 1)}
	}
	return clock.Replica{Node: name, Epoch: e.absent.epochs[name]}
}

// memberRecords returns the records of all members, including the absent ones.
func (e *membership) memberRecords() (all []clock.Replica) {
	names := slices.Sorted(maps.Keys(e.absent.epochs))
	for _, p := range e.peerOrder {
		names = append(names, p.name)
	}
	for _, name := range names {
		if m := e.memberRecord(name); m.Epoch > 0 {
			all = append(all, m)
		}
	}
	return all
}

// restoreMembers loads the members of a record as absent, and its former members.
func (e *membership) restoreMembers(c *record.Changes) {
	for _, m := range c.Members {
		if e.absent.epochs == nil {
			e.absent.epochs = map[string]uint64{}
		}
		if e.absent.epochs[m.Node] = m.Epoch; m.Epoch == 0 {
			delete(e.absent.epochs, m.Node)
		}
		e.census.Touch(m.Node)
	}
	for _, m := range c.Former {
		if e.removed[m.Node] = m.Epoch; m.Epoch == 0 {
			delete(e.removed, m.Node)
		}
		e.census.Touch(m.Node)
	}
}

// absentMembers returns the sorted names of the absent members that still count. If the cluster
// excluded a member before the restart, its RemoveAfter period starts at the recorded time of
// failure.
func (e *membership) absentMembers(now time.Time) (names []string) {
	for name, epoch := range e.absent.epochs { // order: sorted below
		failedFor := now.Sub(e.absent.since)
		if e.seats.IsExcluded(name) {
			failedFor = max(failedFor, e.Time(now).Sub(e.seats.Of(name).Failed.Time()))
		}
		if failedFor < e.cfg.RemoveAfter && !e.retired.HasLeft(clock.Replica{Node: name, Epoch: epoch}) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// MissesMembers reports whether membership has yet to report some member that was stored before the
// restart, and that still counts.
func (e *membership) MissesMembers(now time.Time) bool { return len(e.absentMembers(now)) > 0 }

// forgetAbsent forgets the absent members once RemoveAfter has passed since the restart.
func (e *membership) forgetAbsent(now time.Time) {
	if now.Sub(e.absent.since) >= e.cfg.RemoveAfter {
		for _, name := range slices.Sorted(maps.Keys(e.absent.epochs)) {
			e.noteMember(name)
		}
	}
}
