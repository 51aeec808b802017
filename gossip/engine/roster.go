package engine

import (
	"maps"
	"slices"
	"sort"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/record"
)

// roster decides which nodes are members and which count toward the majority (R10, R16). It combines
// what membership reports with the reports and seats that nodes gossip.
type roster struct {
	cfg    *Config
	time   *timekeeper
	state  *state
	peers  *peerTable
	hasher *updates.Hasher

	reports        members.Reports
	seats          members.Seats
	maxSafe        clock.Timestamp   // the highest safe time that any node reported (R6)
	reportInterval time.Duration     // the minimum time between two reports, according to the latest view
	remote         map[string]uint64 // the epochs of nodes that stream peers have as members, or know of
	former         map[string]uint64 // the epochs of former members, which may still run behind a partition
	absent         absentMembers
}

// isMember reports whether a peer counts as a member: it is alive, or failed less than RemoveAfter
// ago (R10). A failed peer that has left or was retired does not count.
func (ro *roster) isMember(now time.Time, p *peer) bool {
	if p.state != PeerFailed {
		return p.state == PeerAlive && !p.isUpstream()
	}
	return now.Sub(p.problems.get().failedAt) < ro.cfg.RemoveAfter &&
		!ro.state.retired.HasLeft(clock.Replica{Node: p.name, Epoch: max(p.epoch, ro.state.lastEpoch(p.name), 1)})
}

// initCensus sets up the census, with only this node in it.
func (ro *roster) initCensus() {
	ro.state.census = members.Census{
		Self: ro.state.self.Node, RemoveAfter: ro.cfg.RemoveAfter, Minority: ro.cfg.Unsafe.Minority,
		Heads: ro.state.heads, Reports: &ro.reports, Retirements: &ro.state.retired, Seats: &ro.seats, Hasher: ro.hasher,
		Describe: ro.describe,
		Counted: func(node string, steady clock.Replica) {
			for _, r := range ro.state.order.ofNode(node) {
				r.watched = r.id != steady
			}
		},
	}
	ro.state.census.Touch(ro.state.self.Node)
}

// describe returns the census's input for a node. Code that changes any of it must touch the node
// in the census.
func (ro *roster) describe(now time.Time, node string) members.Node {
	n := members.Node{RemoteEpoch: max(ro.remote[node], ro.former[node]), StoredEpoch: ro.absent.epochs[node]}
	if node == ro.state.self.Node {
		n.Epoch = ro.state.self.Epoch
	} else if p := ro.peers.byName[node]; p != nil {
		n.Epoch, n.Peer, n.Confirms = p.epoch, ro.isMember(now, p), ro.canConfirm(now, p)
		if p.state == PeerFailed {
			n.Failed = p.problems.get().failedAt
		}
	}
	for _, r := range ro.state.order.ofNode(node) {
		n.Replicas = append(n.Replicas, members.Replica{
			ID: r.id, Version: r.version, Horizon: r.horizon, Head: r.head, Empty: r.log.Len() == 0, Pruned: r.pruned,
		})
	}
	return n
}

// overdueReports is the number of report intervals after which a report is overdue.
const overdueReports = 3

// view returns the current view of the cluster. Its cost depends on how many nodes have changed
// since the last call.
func (ro *roster) view(now time.Time) members.View {
	ago := func(d time.Duration) clock.Timestamp { return clock.TimestampOf(ro.time.clusterTime(now).Add(-d)) }
	v := ro.state.census.View(members.Moment{
		Now: now, RemoveBefore: ago(ro.cfg.RemoveAfter), OverdueBefore: ago(overdueReports * ro.reportInterval),
	})
	ro.reportInterval = max(ro.cfg.ReportInterval, time.Duration(v.Others)*reportIntervalPerNode)
	return v
}

// canConfirm reports whether a peer counts toward [Copies]: it is a member, is not a stream peer, and
// has not left or been declared lost. A member that has restarted counts even if this node has not heard
// from its new incarnation.
func (ro *roster) canConfirm(now time.Time, p *peer) bool {
	if p.isStreamPeer() || !ro.isMember(now, p) {
		return false
	}
	return p.epoch == 0 || !ro.state.retired.HasLeft(clock.Replica{Node: p.name, Epoch: max(p.epoch, ro.state.lastEpoch(p.name))})
}

// isCurrent reports whether r is the current incarnation of this node or of a member.
func (ro *roster) isCurrent(now time.Time, r *replica) bool {
	p := ro.peers.byName[r.id.Node]
	return r.id == ro.state.self || p != nil && p.epoch == r.id.Epoch && ro.isMember(now, p) && !ro.state.isRetired(r.id)
}

func (ro *roster) mergeReport(now time.Time, r *Report) {
	if ro.state.isRetired(r.Member) {
		return
	}
	if ro.reports.Len() >= ro.cfg.MaxPeers && ro.reports.Of(r.Member.Node) == nil {
		node, ok := ro.reports.Evict(ro.hasher, r.HLC)
		if !ok {
			return
		}
		ro.state.census.Touch(node)
	}
	if !ro.reports.Merge(ro.hasher, now, r) {
		return
	}
	ro.state.census.Touch(r.Member.Node)
	ro.state.recordHead(r.Member, r.Head)
	ro.maxSafe = max(ro.maxSafe, r.Safe)
	ro.state.collecting = ro.state.collecting || r.Safe > 0
}

// changeSeats applies this node's changes to the seats, and spreads them soon (R16).
func (e *Engine) changeSeats(now time.Time, moved []message.Seat) {
	if len(moved) > 0 && !e.cfg.Silent {
		e.roster.mergeSeats(moved)
		e.Hurry(now)
	}
}

// pin keeps all known incarnations from being pruned, because a node is being retired without a
// majority. The other nodes may be alive behind a partition, and hold more updates of those
// incarnations.
func (ro *roster) pin(now time.Time, node string) {
	seat := ro.seats.Of(node)
	latest := uint64(max(ro.time.clusterTime(now).UnixMilli(), 0)) + maxEpochJitter // a later epoch comes from a wrong clock
	for _, r := range ro.state.order {
		seat.Pinned = max(seat.Pinned, min(r.id.Epoch, latest))
	}
	ro.mergeSeat(seat)
}

// pinUpstream keeps this cluster from pruning the replicas in a message from an upstream. The upstream
// may hold more of their updates, and would never learn of the pruning. This node still prunes the
// replicas once the upstream's cluster has pruned them.
func (ro *roster) pinUpstream(m *Message) {
	for i := range m.Batches {
		if epoch := m.Batches[i].Replica.Epoch; epoch > ro.seats.Pinned() {
			ro.mergeSeat(message.Seat{Node: ro.state.self.Node, Pinned: epoch})
		}
	}
}

// mergeSeats merges the seats of a message into this node's.
func (ro *roster) mergeSeats(all []message.Seat) {
	for _, seat := range all {
		if seat.Node != "" && len(seat.Node) <= MaxName {
			ro.mergeSeat(seat)
		}
	}
}

func (ro *roster) mergeSeat(seat message.Seat) {
	pinned := ro.seats.Pinned()
	if !ro.seats.Merge(ro.hasher, seat, ro.cfg.MaxReplicas) {
		return
	}
	ro.state.journal.seat(seat.Node)
	ro.state.census.Touch(seat.Node)
	if ro.seats.IsExcluded(seat.Node) && ro.former[seat.Node] > 0 {
		delete(ro.former, seat.Node) // the seat remembers it from now on
		ro.state.journal.member(seat.Node)
	}
	if ro.seats.Pinned() != pinned {
		for _, r := range ro.state.order {
			ro.state.census.Touch(r.id.Node)
		}
	}
}

// seatsDiffer reports whether the sender of an ACK has other seats than this node.
func (ro *roster) seatsDiffer(ack *Message) bool {
	return ack.Format >= FormatJoin && ro.seats.Len() > 0 && ack.SeatSum != ro.seats.Sum()
}

// addSeats puts as many seats as fit into the FIN that answers an ACK.
func (e *Engine) addSeats(fin, ack *Message) {
	if !e.roster.seatsDiffer(ack) {
		return
	}
	all := e.roster.seats.Choose(ack.SeatSum == 0, e.cfg.Rand)
	fin.Seats = all[:sort.Search(len(all), func(i int) bool {
		fin.Seats = all[:i+1]
		return !e.packer.hasRoom(fin)
	})]
}

// absentMembers holds the members that an earlier incarnation stored, and that membership has not
// reported since the restart. They still count as voters, and confirmation counts them as if they
// had failed at the restart.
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
