package engine

import (
	"cmp"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/state"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A Scope selects the data that a stopping node must account for. Only the program's writes and
// deletes are data, including collected deletes. Presence values and bookkeeping are not.
type Scope uint8

const (
	// AllData is everything that the node has.
	AllData Scope = iota

	// OwedData is the node's own writes, and the data for which other nodes may have relied on it:
	// members that contacted it while they were stopping, and the other ends of its streams. The
	// responsibility for a write thus passes from a stopping node to the members that it contacts.
	OwedData
)

// versionIn returns the version of r that a peer needs in order to have the data in a scope.
func (e *Engine) versionIn(s Scope, r *state.Replica) clock.Version {
	ev := &e.evidence
	switch {
	case s == AllData || ev.owesAll || r.ID == e.state.Self:
		return r.DataVersion()
	case ev.owed != nil:
		return min(r.DataVersion(), ev.owed.Version(r.ID))
	}
	return 0
}

// includesPrunings reports whether a scope may include the deletes of pruned replicas, which have
// no versions.
func (e *Engine) includesPrunings(s Scope) bool {
	includesOthers := s == AllData || e.evidence.owesAll || e.evidence.owed != nil
	return includesOthers && e.state.Retired.AnyPruned()
}

// isCoveredBy reports whether the chosen peers together have acknowledged the data in a scope.
func (e *Engine) isCoveredBy(s Scope, isChosen func(*peerRecord) bool) bool {
	var holders []*peerVersions
	for _, r := range e.evidence.tracked {
		// A server that has retired has handed off what it acknowledged.
		isGone := !r.isStreamPeer && e.isGoneForGood(r.id)
		if isChosen(r) && !r.mayLackDeletes && !isGone {
			holders = append(holders, r.versions)
		}
	}
	if e.hasConflictedWrites() || (len(holders) == 0 && e.includesPrunings(s)) {
		return false
	}

	for _, r := range e.state.Replicas {
		want := e.versionIn(s, r)
		hasReplica := func(v *peerVersions) bool { return v.of(r.ID) >= want }
		if want > 0 && !slices.ContainsFunc(holders, hasReplica) {
			return false
		}
	}
	return true
}

// isGoneForGood reports whether an incarnation has retired, and has left no directory behind.
func (e *Engine) isGoneForGood(id clock.Replica) bool {
	return e.state.IsRetired(id) && !e.IsParked(id.Node)
}

// IsKept reports whether nodes with directories have acknowledged the data in a scope. They need
// not be running. It is true if there is no such data.
func (e *Engine) IsKept(s Scope) bool { return e.isCoveredBy(s, e.hasDirectory) }

// IsDelivered is like [Engine.IsKept], but also counts the other ends of streams that are only in
// memory, unless some stream peer has a directory. An in-memory end may rely on this node in turn.
func (e *Engine) IsDelivered(s Scope) bool {
	if slices.ContainsFunc(e.evidence.tracked, func(r *peerRecord) bool { return r.isStreamPeer && e.hasDirectory(r) }) {
		return e.IsKept(s)
	}
	return e.isCoveredBy(s, func(r *peerRecord) bool { return r.isStreamPeer || e.hasDirectory(r) })
}

func (e *Engine) hasDirectory(r *peerRecord) bool {
	// A node of release 0.14 mentions its directory only when it leaves.
	hasLeftOne := e.IsParked(r.id.Node) && e.state.Retired.Of(r.id.Node).Gone == r.id.Epoch
	return hasLeftOne || (r.isKeeper() && r.storage == message.OnDisk)
}

// HasAcknowledged reports whether a peer has acknowledged the data in a scope, at any time.
func (e *Engine) HasAcknowledged(node string, s Scope) bool {
	return e.isCoveredBy(s, func(r *peerRecord) bool { return r.id.Node == node })
}

// IsHandedOff reports whether members that are staying have acknowledged the data in a scope since
// [Engine.BeginHandoff]. They then owe that data.
func (e *Engine) IsHandedOff(s Scope) bool {
	h := &e.handoff
	if !h.started || e.hasConflictedWrites() || (h.prunings && e.includesPrunings(s)) {
		return false
	}

	for id, en := range h.pending { // order: any entry decides
		r := e.state.Lookup(id)
		if r == nil || !r.NeedsHandoff() {
			continue
		}
		acknowledged := en.acked
		if r.Floor > 0 {
			acknowledged = en.held
		}
		if acknowledged < min(en.target, e.versionIn(s, r)) {
			return false
		}
	}
	return true
}

// A Fate is what a node knows about the end of another one.
type Fate struct {
	// IsEnding reports whether the node has answered, during this node's handoff, that it is leaving
	// too, and is known not to resume.
	IsEnding bool
	// HasStopped reports whether it has sent a farewell.
	HasStopped bool
	// IsRetired reports whether its latest known incarnation is retired.
	IsRetired bool
	// IsInMemory reports whether it is known to have no directory from which it could return.
	IsInMemory bool
	// IsMember reports whether it is known to have been a member, rather than a node beyond a
	// stream.
	IsMember bool
}

// FateOf returns what this node knows about the end of another one.
func (e *Engine) FateOf(now time.Time, node string) Fate {
	r := cmp.Or(e.evidence.records[node], new(peerRecord))
	p := e.peers.byName[node]
	isLeaving := p != nil && p.handoff.leaving
	f := Fate{
		IsEnding: isLeaving && r.isEnding, HasStopped: r.hasStopped, IsInMemory: r.storage == message.InMemory,
		IsMember: r.isMember || e.voters.isFromMembership(node) || e.IsParked(node),
	}

	// An incarnation that has never written is in no vector, so the latest epoch comes from all
	// records. A parked node's latest epoch is the one after its retirement.
	t := e.state.Retired.Of(node)
	if t == nil || t.Gone < max(r.id.Epoch, 1) {
		return f
	}
	latest := e.epochToRetire(now, node)
	isParked := e.IsParked(node)
	if latest == t.Gone || (isParked && latest == t.Gone+1) {
		f.IsRetired = true
		f.IsInMemory = !isParked
		f.IsEnding = isLeaving // the only sign that a node of release 0.14 gives
	}
	return f
}

// KnowsFatesOfLeavers reports whether each live member that is leaving has retired, or has said
// that it will not resume. An ACK says only that its sender is leaving, because it has no spare
// flag for the rest.
func (e *Engine) KnowsFatesOfLeavers(now time.Time) bool {
	return !slices.ContainsFunc(e.peers.alive, func(p *peer) bool {
		return p.handoff.leaving && !p.isStreamPeer() && !e.FateOf(now, p.name).IsEnding
	})
}

// KnowsMembership reports whether this node has had the same reports, retirements, and seats as a
// member that was synced. It then knows of the absent members, even before it is synced itself.
func (e *Engine) KnowsMembership() bool { return e.evidence.knowsMembership }

// CommitToStop tells the peers that this node will not cancel its handoff. A node with a directory
// says so only after [Engine.KeepDirectory].
func (e *Engine) CommitToStop() { e.evidence.isEnding = true }

// saysLeaving reports whether a message to p has Message.Leaving set. The other end of a stream
// then stops relying on this node, whose handoff omits later updates. It need not if it is the only
// other node.
func (e *Engine) saysLeaving(p *peer) bool {
	return e.handoff.started && (!p.isStreamPeer() || e.hasSeveralPeers())
}

// hasSeveralPeers reports whether this node has had members, or more than one stream peer.
func (e *Engine) hasSeveralPeers() bool {
	return e.voters.hasHadMembers || len(e.evidence.records) > 1
}

// storage returns what this node tells its peers about its directory. During a handoff, it says
// nothing until it is sure to stop, because it may resume, or discard the directory.
func (e *Engine) storage() message.Storage {
	switch {
	case e.cfg.Persist && (!e.handoff.started || e.collector.keepsDirectory):
		return message.OnDisk
	case !e.cfg.Persist && (!e.handoff.started || e.evidence.isEnding):
		return message.InMemory
	}
	return 0
}

// FormerMembers returns the sorted names of the members that may outlive this node, although
// membership may no longer list them: those that are absent without having retired, and those that
// have a directory.
func (e *Engine) FormerMembers(now time.Time) []string {
	names := e.awaitedMembers(now)
	for name, r := range e.evidence.records { // order: sorted below
		if r.isStoredMember() && !e.isGoneForGood(r.id) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// awaitedMembers returns the sorted names of the absent members whose return the cluster expects.
func (e *Engine) awaitedMembers(now time.Time) []string {
	vs := &e.voters
	if !vs.hasHadMembers { // a device knows its server's members, but is not one of them
		return nil
	}

	names := slices.Concat(vs.unreachable(now), vs.census.ReservedFor(), vs.absentNames(now))
	for _, seat := range vs.seats.All() {
		if e.IsParked(seat.Node) {
			names = append(names, seat.Node)
		}
	}
	names = slices.DeleteFunc(names, func(name string) bool { return name == e.state.Self.Node || vs.isClient(name) })
	slices.Sort(names)
	return slices.Compact(names)
}

// HasStoredMember reports whether any other member is known to have a directory.
func (e *Engine) HasStoredMember(now time.Time) bool {
	return slices.ContainsFunc(e.FormerMembers(now), func(name string) bool {
		r := e.evidence.records[name]
		return e.IsParked(name) || (r != nil && r.isStoredMember())
	})
}

// StreamPeers returns the sorted names of the latest nodes that this one has synced with over a
// stream, apart from clients and followers.
func (e *Engine) StreamPeers() (names []string) {
	for name, r := range e.evidence.records { // order: sorted below
		if r.isStreamPeer {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// HasHadMembers reports whether membership has listed a peer, or the store had one.
func (e *Engine) HasHadMembers() bool { return e.voters.hasHadMembers }

// HasUnpublishedData reports whether this node has made a write or delete that no peer is known to
// have.
func (e *Engine) HasUnpublishedData() bool {
	return e.state.Lookup(e.state.Self).DataVersion() > e.incarnation.published || e.hasConflictedWrites()
}

// farewellCopies is the number of times that a farewell without a retirement is sent, because no
// gossip repeats a lost one.
const farewellCopies = 2

// SendFarewell tells the live members that this node is stopping for good, and whether it leaves a
// directory behind. It does nothing after [Engine.Depart], whose retirement travels in a farewell.
func (e *Engine) SendFarewell(now time.Time, keepsDirectory bool) (out Output) {
	if !e.IsDeparting() {
		e.time.Read(now)
		for range farewellCopies {
			e.sendFarewells(now, keepsDirectory, &out)
		}
	}
	return out
}

// SendFarewellOverStream is like [Engine.SendFarewell], for the other end of a stream. Call it only
// if no other node and no directory outlives this node, because the receiver concludes that.
func (e *Engine) SendFarewellOverStream(now time.Time, node string) (out Output) {
	if p := e.peers.byName[node]; p != nil && p.role == streamPeer {
		out.send(node, true, e.newFarewell(now, p, message.InMemory))
	}
	return out
}

func (e *Engine) newFarewell(now time.Time, p *peer, storage message.Storage) *message.Message {
	m := e.newMessage(now, p, message.Live, 0)
	m.Leaving = true
	m.SetStorage(storage)
	e.addOwnRetirement(p, m)
	return m
}

// sendFarewells sends a farewell to each live member; see [message.Message.IsFarewell].
func (e *Engine) sendFarewells(now time.Time, keepsDirectory bool, out *Output) {
	storage := message.InMemory
	var versions []message.DigestEntry
	if keepsDirectory {
		storage = message.OnDisk
		versions = e.storedVersions()
	}

	for _, p := range e.peers.alive {
		hasLink := e.broadcast.hasLink(p.name)
		needsConnection := e.cfg.SharedLinks && !hasLink // groups have no datagrams
		if p.isStreamPeer() || needsConnection || e.evidence.hasStopped(p.name) {
			continue
		}

		// On a link, a retirement cannot overtake this node's last updates. The member would refuse
		// them if it did.
		m := e.newFarewell(now, p, storage)
		usesLink := hasLink && len(m.Retired) > 0
		out.send(p.name, usesLink || e.cfg.Codec.Size(m) > e.cfg.MaxDatagram, m)
		e.sendStoredVersions(now, p, m, versions, usesLink, out)
	}
}

// sendStoredVersions repeats a farewell with the versions in this node's directory. An in-memory
// member needs them if it stops before this node returns. They go in a second message, because they
// may need a connection, which can fail to open in time.
func (e *Engine) sendStoredVersions(
	now time.Time, p *peer, farewell *message.Message, versions []message.DigestEntry, usesLink bool, out *Output,
) {
	var storage message.Storage
	if r := e.evidence.records[p.name]; r != nil {
		storage = r.storage
	}
	if len(versions) == 0 || storage == message.OnDisk {
		return
	}

	m := *farewell
	m.Digest.Entries = versions
	m.RetiredSum = e.state.Retired.Sum()
	m.Stale = !e.Clean() || e.recovery.mayBeCreditor(p)
	if e.state.IsInDebt() {
		e.packer.attachDoubts(&m, e.state.Doubts())
	}
	isLarge := e.cfg.Codec.Size(&m) > e.cfg.MaxDatagram
	if !isLarge || storage == message.InMemory {
		out.send(p.name, usesLink || isLarge, &m)
	}
}

// storedVersions returns this node's versions of the replicas that have data, as far as they fit in
// a farewell.
func (e *Engine) storedVersions() (all []message.DigestEntry) {
	const maxEntrySize = message.MaxName + dotSize
	limit := min(maxAckRequestEntries, e.packer.halfMessage()/maxEntrySize)
	for _, r := range e.state.Replicas {
		if r.DataVersion() > 0 && len(all) < limit {
			all = append(all, message.DigestEntry{Replica: r.ID, Version: r.Version})
		}
	}
	return all
}
