package engine

import (
	"cmp"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/engineapi"
)

// Two nodes can keep different cluster times for as long as they are connected. A device with a
// fast clock sees only two clocks and keeps the later one, while its server ignores the device's
// clock. This file holds the rules for such a pair.
//
// An even split, or tie, means that the known clocks disagree and neither side has a majority. The
// tie is open while some member's clock is still unknown.

// observeTime records the time by which the sender of a message expires values. Most SYN and LIVE
// messages carry only the hybrid clock, which is no evidence, because this node may have pushed it
// ahead.
func (e *Engine) observeTime(now time.Time, p *peer, m *Message) {
	if p.isStreamPeer() && m.Clock != 0 {
		limit := clock.TimestampOf(e.Time(now).Add(clock.Tolerance))
		p.stream.edit().isOnTime = max(m.Clock, m.Time) <= limit
	}

	switch {
	case p.isClient():
		e.time.peerTime = 0
		e.observeClientTime(now, p, m)
	case e.peers.followers[p.name]:
		e.time.peerTime = 0
	case m.Clock != 0 || p.isKnownToLack(sendsClocks):
		e.time.peerTime = cmp.Or(m.Time, m.Clock, m.HLC)
		e.time.peerName = p.name
	}
}

// awaitsExcludedServer reports whether this node is a device whose last server was excluded by
// other nodes, and may return. Servers that exclude each other in a partition can leave the device
// as the only voter. Even then, the device must not collect expired values by its own clock.
func (vs *voters) awaitsExcludedServer() bool {
	server := vs.time.peerName
	isDevice := !vs.hasHadMembers && vs.cfg.ExcludeAfter == 0
	return isDevice && vs.remote[server] > 0 && vs.seats.IsExcluded(server)
}

// observeClientTime handles a message from a client, whose clock has no part in cluster time.
func (e *Engine) observeClientTime(now time.Time, p *peer, m *Message) {
	// Clients adopt only an established time, and a server may never write. It establishes its
	// time once its members have had the chance to correct it.
	if !e.time.cluster.HasBegun() {
		awaitsMembers := e.initialSync.starting || len(e.peers.failed) > 0 || e.MissesMembers(now)
		if !awaitsMembers {
			e.time.cluster.Begin()
		}
	}

	// A write from the far future is held so that its writer can correct it. A lone server cannot
	// outvote the writer's clock, so it accepts the write at once. But a client whose clock has
	// only just jumped still corrects its write.
	wouldBeHeld := len(m.Batches) > 0 && m.HLC > e.time.maxAccepted(now)
	keepsOwnTime := sendsClocks(p.format) && !p.stream.ptr.isOnTime
	if wouldBeHeld && keepsOwnTime && e.peers.countClocks() == 0 {
		e.time.observe(m.HLC)
	}
}

// MarkLoneServer implements [engineapi.Engine].
func (api internalAPI) MarkLoneServer(name string) {
	if p := api.engine.peers.byName[name]; p != nil && p.isStreamPeer() {
		p.stream.edit().isLoneServer = true
	}
}

// countClocks counts the live peers whose clocks count toward cluster time.
func (pt *peerTable) countClocks() int {
	n := len(pt.alive)
	for _, p := range pt.streamPeers {
		if p.isClient() {
			n--
		}
	}
	return n
}

// confirmedTime returns a time that both this node and a peer have reached, within the tolerance
// of their clocks. If only one of them is wrong, that time has really come.
func (tk *timekeeper) confirmedTime() clock.Timestamp {
	t := clock.TimestampOf(tk.clusterTime(tk.lastRead))
	if tk.peerTime != 0 {
		t = min(t, tk.peerTime)
	}

	// In an open tie, the peer may only have adopted this node's time.
	if ahead := tk.openTie(); ahead > 0 {
		t = min(t, clock.TimestampOf(tk.wall(tk.lastRead).Add(-ahead)))
	}
	return t.Add(clock.Tolerance)
}

// openTie returns how far this node's clock is ahead of the other side of an even split, if a
// member that has not answered may yet break the tie. Otherwise it returns 0.
func (tk *timekeeper) openTie() (ahead time.Duration) {
	ahead, sure := tk.cluster.Off()
	if sure || !tk.lacksClocks {
		return 0
	}
	return ahead
}

// expiryClock returns the time by which values expire, which is normally cluster time. A starting
// node adopts the time of the first member that answers, and that member may have a fast clock.
// Expiry cannot be undone, so values expire by this node's own clock until the tie is broken.
//
// Nothing breaks the tie between a lone server and its client, so the client uses the earlier time.
// Its own TTLs still count from its own time, because the server's clock may be the wrong one.
// The client's groups delay expiry by the same amount, once they have synced with another node.
func (tk *timekeeper) expiryClock(now time.Time) time.Time {
	if tk.openTie() < 0 {
		return tk.wall(now)
	}
	if tk.hasLoneServer {
		return tk.sharedTime(now)
	}

	hasHadPeer := tk.peerName != ""
	if parent, ok := tk.cfg.Clock.(engineapi.ParentClock); ok && hasHadPeer {
		return tk.clusterTime(now).Add(-parent.ExpiryLag())
	}
	return tk.clusterTime(now)
}

// ExpiryLag implements [engineapi.Engine].
func (api internalAPI) ExpiryLag(now time.Time) time.Duration {
	tk := &api.engine.time
	return tk.clusterTime(now).Sub(tk.expiryClock(now))
}

// sharedTime returns the time against which to measure the age of other nodes' timestamps. That is
// cluster time, unless this node has the later clock of an even split, and its peer has not adopted
// it. By its own time, such a node would consider every report stale.
func (tk *timekeeper) sharedTime(now time.Time) time.Time {
	own := tk.clusterTime(now)
	ahead, sure := tk.cluster.Off()
	hasPeer := tk.peerTime != 0 || tk.hasLoneServer // this node's own clients reset peerTime
	if sure || ahead <= 0 || !hasPeer {
		return own
	}

	// peerTime stands still while the peer is silent, but the reading of its clock advances.
	theirClock := clock.TimestampOf(tk.wall(now).Add(-ahead))
	theirs := max(tk.peerTime, theirClock)
	return min(theirs, clock.TimestampOf(own)).Time()
}

// sharedTime is like [timekeeper.sharedTime], but also handles a device's copy of a group.
func (vs *voters) sharedTime(now time.Time) time.Time {
	t := vs.time.sharedTime(now)
	if theirs := vs.time.peerTime; theirs != 0 && vs.isGroupOnDevice() {
		return min(theirs, clock.TimestampOf(t)).Time()
	}
	return t
}

// isGroupOnDevice reports whether this node compares no clocks, and has only a server as its peer.
// Nothing corrects the time of such a node.
func (vs *voters) isGroupOnDevice() bool {
	if !vs.cfg.TrustClock || len(vs.peers.alive) != 1 || len(vs.peers.failed) > 0 {
		return false
	}
	p := vs.peers.alive[0]
	return p.isStreamPeer() && !p.isClient()
}

// failureTime returns the timestamp with which a seat records a failure. The failed node counts as
// back once it reports a later one, so it must not be a timestamp that the peers would refuse.
func (tk *timekeeper) failureTime(now time.Time) clock.Timestamp {
	t := tk.now(now)
	if tk.peerTime != 0 && t > tk.peerTime.Add(tk.cfg.MaxDrift) {
		return max(tk.peerTime, tk.latestSeen)
	}
	return t
}
