package engine

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/state"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// evidence records what a node must know in order to stop safely: which peers have a directory,
// which have stopped, and which of its data they have. It records that continuously, because those
// peers may be away when the node stops. incarnation_stop.go draws the conclusions.
//
// A missing record proves nothing, so forgetting one can cause an error, but never hide a loss.
type evidence struct {
	state   *state.State
	records map[string]*peerRecord // by name; they outlive the entries of the peer table
	tracked []*peerRecord          // the records that have versions
	pruneAt int                    // the number of records at which the obsolete ones are dropped

	isEnding        bool // see Engine.CommitToStop
	knowsMembership bool // see Engine.KnowsMembership

	// The data for which other nodes rely on this one; see OwedData.
	owed    *vector.Vector // this node's vector at the last call of oweCurrentData, or nil
	owesAll bool           // it has received updates as a server or relay, over a stream
}

const (
	// maxTracked is the number of peers whose versions are recorded, at a cost of one vector each.
	maxTracked = 64

	// maxTrackedCluster is the largest cluster in which that includes members without a directory.
	maxTrackedCluster = maxTracked / 2
)

// A peerRecord holds the evidence about the latest incarnation of a peer.
type peerRecord struct {
	id           clock.Replica
	storage      message.Storage
	isMember     bool // membership has listed it
	isStreamPeer bool // it has been reached over a stream, and is no member
	isLeaving    bool // it is handing off
	isEnding     bool // it has said that it will not resume, and whether it will keep a directory
	hasStopped   bool // it has sent a farewell

	versions *peerVersions // nil unless the record is tracked
	heardAt  time.Time     // the time of its latest message, if the record is tracked

	// mayLackDeletes is set if the peer was behind a collection, and has not said since that it is
	// clean. Its versions then prove nothing, because a resync raises them before it applies the
	// collected deletes.
	mayLackDeletes bool
}

// isKeeper reports whether the peer's copy of the data counts even while the peer is away.
func (r *peerRecord) isKeeper() bool { return r.isStoredMember() || r.isStreamPeer }

func (r *peerRecord) isStoredMember() bool { return r.isMember && r.storage == message.OnDisk }

// observeRole records how the peer is connected. A late message from a peer that has been dropped
// says nothing about that.
func (r *peerRecord) observeRole(p *peer) {
	r.isMember = r.isMember || (p.state != PeerRemoved && !p.isStreamPeer())
	r.isStreamPeer = !r.isMember && (r.isStreamPeer || p.isStreamPeer())
}

// observeFlags records what a message says about its sender's storage and departure.
func (r *peerRecord) observeFlags(m *message.Message) {
	// Only in a SYN or ACK does the absence of the flag show that the sender is staying.
	if m.Leaving || m.Kind == message.Syn || m.Kind == message.Ack {
		r.isLeaving = m.Leaving
	}
	r.storage = cmp.Or(m.Storage(), r.storage)
	r.isEnding = r.isEnding || (m.Leaving && m.Storage() != 0)
	r.hasStopped = r.hasStopped || m.IsFarewell()
}

// acceptsVersions reports whether the versions that the peer acknowledges now are evidence. A
// peer's handoff omits the updates that arrive after it has begun, so those count only if the peer
// will keep its directory. An in-memory member is exempt: its versions show only that it lacks
// nothing, never that the data is safe with it.
func (r *peerRecord) acceptsVersions() bool {
	keepsDirectory := r.isEnding && r.storage == message.OnDisk
	isMemberInMemory := r.isMember && r.storage == message.InMemory
	return r.versions != nil && (!r.isLeaving || keepsDirectory || isMemberInMemory)
}

// isBehind reports whether the peer may lack a delete of a replica that was collected here.
func (r *peerRecord) isBehind(of *state.Replica) bool {
	return of != nil && of.Floor > 0 && r.versions.of(of.ID) < min(of.Floor, of.DataVersion())
}

// observeSender records what a message says about its sender. It returns the sender's record if
// that is tracked. It must precede the other observations of the message.
func (e *Engine) observeSender(now time.Time, p *peer, m *message.Message) *peerRecord {
	ev := &e.evidence

	// A stopping member relies on this node's next ACK, and a device on any receipt. A node of
	// release 0.14 may show that it is stopping only by sending its retirement.
	isStopping := m.Leaving || (m.IsInquiry() && len(m.Retired) > 0)
	isServer := p.isClient() || (p.role == streamPeer && e.hasSeveralPeers())
	switch {
	case isServer && len(m.Batches) > 0:
		ev.owesAll = true
	case isStopping && !p.isStreamPeer() && !e.handoff.started:
		ev.oweCurrentData(now)
	}

	// A client or a follower may never return, so its copy is no evidence.
	if p.isClient() || e.peers.followers[p.name] {
		return nil
	}

	r := ev.records[p.name]
	if r == nil {
		e.pruneEvidence(now)
	}
	if r == nil || r.id != m.From {
		r = ev.replace(m.From)
	}
	r.observeRole(p)
	r.observeFlags(m)

	// A node with a directory needs no other evidence.
	isWorthTracking := !e.cfg.Persist && (r.isKeeper() || len(e.peers.all) <= maxTrackedCluster)
	if r.versions == nil && isWorthTracking {
		ev.track(r)
	}
	if r.versions == nil {
		return nil
	}

	r.heardAt = now
	r.mayLackDeletes = r.mayLackDeletes || m.NeedsResync()
	return r
}

// oweCurrentData adds all data that this node has now to [OwedData].
func (ev *evidence) oweCurrentData(now time.Time) { ev.owed = ev.state.Snapshot(now) }

// replace returns an empty record for an incarnation, which takes the place of any earlier one.
func (ev *evidence) replace(id clock.Replica) *peerRecord {
	ev.untrack(ev.records[id.Node])
	r := &peerRecord{id: id}
	ev.records[id.Node] = r
	return r
}

// track starts to record the versions of a peer. At the limit, it forgets those of the peer that
// was heard least recently, and prefers one that is not a keeper.
func (ev *evidence) track(r *peerRecord) {
	if len(ev.tracked) == maxTracked {
		candidates := slices.DeleteFunc(slices.Clone(ev.tracked), (*peerRecord).isKeeper)
		if len(candidates) == 0 {
			candidates = ev.tracked
		}
		ev.untrack(slices.MinFunc(candidates, func(a, b *peerRecord) int { return a.heardAt.Compare(b.heardAt) }))
	}

	r.versions = newPeerVersions(ev.state)
	r.mayLackDeletes = ev.state.Retired.AnyPruned()
	ev.tracked = append(ev.tracked, r)
}

func (ev *evidence) untrack(r *peerRecord) {
	if i := slices.Index(ev.tracked, r); i >= 0 {
		ev.tracked = slices.Delete(ev.tracked, i, i+1)
		r.versions = nil
	}
}

// pruneEvidence drops the records of nodes that the engine has forgotten, whenever the number of
// records has doubled.
func (e *Engine) pruneEvidence(now time.Time) {
	ev := &e.evidence
	if len(ev.records) < max(ev.pruneAt, len(e.peers.all)+maxTracked) {
		return
	}

	absent := e.awaitedMembers(now)
	maps.DeleteFunc(ev.records, func(name string, r *peerRecord) bool {
		_, isAbsent := slices.BinarySearch(absent, name)
		return !isAbsent && r.versions == nil && e.peers.byName[name] == nil
	})
	ev.pruneAt = 2 * len(ev.records)
}

// observeReturn forgets that a peer has stopped. It is called when the peer becomes live, because a
// new process may have replaced the old one.
func (ev *evidence) observeReturn(p *peer) {
	if r := ev.records[p.name]; r != nil {
		r.isEnding = false
		r.hasStopped = false
		r.observeRole(p)
	}
}

// hasStopped reports whether a peer has sent a farewell.
func (ev *evidence) hasStopped(node string) bool {
	r := ev.records[node]
	return r != nil && r.hasStopped
}

// observeKeptVector records the whole vector in a SYN or ACK, if its sender is tracked.
func (e *Engine) observeKeptVector(now time.Time, p *peer, m *message.Message, theirs *vector.Vector) {
	if m.Kind == message.Ack && !m.Starting && !p.isStreamPeer() && !e.evidence.knowsMembership {
		e.evidence.knowsMembership = e.voters.hasSameMembership(m)
	}

	r := e.evidence.records[p.name]
	if r == nil || !r.acceptsVersions() || r.id != m.From || e.state.IsRetired(m.From) {
		return // the vector of a retired sender has been removed from its message
	}

	isClean := e.showsAllDeletes(p, m)
	if !isClean && !r.mayLackDeletes {
		r.mayLackDeletes = e.isBehindCollection(now, r)
	}
	if r.versions.observeVector(p, m, theirs) && isClean {
		r.mayLackDeletes = false
	}
}

// isBehindCollection reports whether a peer may lack any delete that was collected here. Once the
// peer has shown a vector, only the replicas in which that differs need a look.
func (e *Engine) isBehindCollection(now time.Time, r *peerRecord) bool {
	if r.versions.vector == nil {
		return slices.ContainsFunc(e.state.Replicas, r.isBehind)
	}
	for d := range vector.Differences(e.state.Snapshot(now), r.versions.vector) {
		if r.isBehind(e.state.Lookup(d.Replica)) {
			return true
		}
	}
	return false
}

// observeKeptVersions records the other versions that a message shows. It does nothing if r is nil.
// It must follow the handling of the message, which adds the replicas and merges the retirements.
func (e *Engine) observeKeptVersions(r *peerRecord, p *peer, m *message.Message) {
	if r == nil {
		return
	}

	raise := func(id clock.Replica, v clock.Version) {
		r.mayLackDeletes = r.mayLackDeletes || r.isBehind(e.state.Lookup(id))
		r.versions.raise(id, v)
	}

	// The updates that a server sends are in its cluster, even if it is leaving.
	if r.isStreamPeer || r.acceptsVersions() {
		for i := range m.Batches {
			raise(m.Batches[i].Replica, m.Batches[i].Through)
		}
	}
	if !r.acceptsVersions() {
		return
	}

	if m.Kind == message.Fin || m.Kind == message.Push || m.Kind == message.Receipt || m.IsInquiry() {
		for _, d := range m.Digest.Entries {
			raise(d.Replica, d.Version)
		}
	}

	if m.IsFarewell() && len(m.Digest.Entries) > 0 && e.showsAllDeletes(p, m) {
		r.mayLackDeletes = false
	}
}

// showsAllDeletes reports whether the sender of m has applied all deletes that its versions cover,
// and those of the replicas that this node has pruned.
func (e *Engine) showsAllDeletes(p *peer, m *message.Message) bool {
	knowsPrunings := m.RetiredSum == e.recovery.retiredSum(p) || !e.state.Retired.AnyPruned()
	return m.SaysCurrent() && knowsPrunings && !e.state.CanRepay(m.Doubts)
}

// observePruning marks the peers that may lack data of a replica. It is called just before the
// replica is pruned, after which its versions no longer count. r is nil if this node may have
// missed some of the replica's updates.
func (ev *evidence) observePruning(r *state.Replica) {
	for _, t := range ev.tracked {
		t.mayLackDeletes = t.mayLackDeletes || r == nil || t.versions.of(r.ID) < r.DataVersion()
	}
}

// Succeed records that the peer has reported having what this node had when the stream opened.
func (d *Delivery) Succeed() {
	e := d.engine
	r, p := e.evidence.records[d.peer], e.peers.byName[d.peer]
	if r == nil || !r.acceptsVersions() || p == nil || p.isUpstream() {
		return
	}

	for _, entry := range d.opened.Entries() {
		r.versions.raise(entry.Replica, entry.Version)
	}
	r.mayLackDeletes = false
}
