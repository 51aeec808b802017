package engine

import (
	"math"
	"slices"
	"sort"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/pack"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
)

// packer fills messages with updates, and knows how large a message may be.
type packer struct {
	cfg    *Config
	state  *state
	hasher *updates.Hasher
	stats  *Stats

	updates pack.Packer
}

// MaxUpdate limits only this node's writes. Other nodes may write larger updates, and a message
// with one of them exceeds MaxStream by as much as the update exceeds MaxUpdate.
//
// Nodes that read only FormatBase require all nodes to have the same MaxUpdate. So each is told its
// own value, and gets no message that is larger than it accepts. An update that is too large never
// reaches such a node, and the writer's later updates reach it only once that one is superseded.

const (
	// maxBaseMessage is the message size, in bytes, that every release accepts.
	maxBaseMessage = 4<<20 - messageOverhead
	// maxListMessage limits the size of a message without updates.
	maxListMessage = 1<<20 + messageOverhead
)

// maxUpdateFor returns the MaxUpdate field for a message to p.
func (pk *packer) maxUpdateFor(p *peer) uint32 {
	if p != nil && p.format == FormatBase && p.maxUpdate > 0 {
		return p.maxUpdate
	}
	return uint32(pk.cfg.MaxUpdate)
}

// maxMessageFor returns the size of the largest message that p accepts.
func (pk *packer) maxMessageFor(p *peer) int {
	if p.format > FormatBase {
		return math.MaxInt
	}
	return max(maxBaseMessage, int(pk.maxUpdateFor(p))+messageOverhead)
}

// fits reports whether a message of n bytes may be sent to p, given that its only write takes write
// bytes.
func (pk *packer) fits(p *peer, n, write int) bool {
	beyond := max(0, write-pk.cfg.MaxUpdate)
	return n <= min(pk.cfg.MaxStream+beyond, pk.maxMessageFor(p))
}

// sendableTo returns the candidates whose next update is not too large for p. For an upstream, it
// returns none.
func (pk *packer) sendableTo(p *peer, missing []candidate) []candidate {
	if p.isUpstream() {
		return nil
	}
	limit := pk.maxMessageFor(p) - messageOverhead
	isTooLarge := func(c candidate) bool {
		u := c.replica.log.Next(c.from)
		return u != nil && len(u.Key)+len(u.Value) > limit
	}
	if !slices.ContainsFunc(missing, isTooLarge) {
		return missing
	}
	return slices.DeleteFunc(slices.Clone(missing), isTooLarge)
}

// maxListSize returns the size limit for a message without updates.
func (pk *packer) maxListSize() int { return min(pk.cfg.MaxStream, maxListMessage) }

// hasRoom reports whether m leaves room for the largest update in a stream message.
func (pk *packer) hasRoom(m *Message) bool {
	return pk.cfg.Codec.Size(m)+pk.cfg.MaxUpdate <= pk.cfg.MaxStream
}

// halfMessage returns half of the room that a message has besides the largest update.
func (pk *packer) halfMessage() int { return (pk.cfg.MaxStream - pk.cfg.MaxUpdate) / 2 }

// fitEntries gives a message as many of the digest entries as fit within limit bytes.
func (pk *packer) fitEntries(m *Message, entries []DigestEntry, limit int) {
	fit := sort.Search(len(entries), func(i int) bool {
		m.Digest.Entries = entries[:i+1]
		return pk.cfg.Codec.Size(m) > limit
	})
	m.Digest.Entries = entries[:fit]
}

// fill packs updates that the peer lacks into m, within the exchange's budget and the peer's
// credit, and returns the size of m. If the exceptions leave no room for an update, m carries no
// exceptions and no open holes. If the digest leaves no room, it carries no updates.
func (e *Engine) fill(m *Message, x *exchange, missing []candidate, credit uint32) int {
	room := int(min(chunkSize, int64(e.cfg.Budget-x.sent), int64(credit)))
	if room <= 0 || len(missing) == 0 {
		return e.cfg.Codec.Size(m)
	}
	gapless, ok := e.packer.prepareForUpdates(m, x)
	if !ok {
		return e.cfg.Codec.Size(m)
	}
	if room = e.packer.roomIn(m, x, room); room <= 0 {
		return e.cfg.Codec.Size(m)
	}
	done := e.packer.pack(m, x.peer, e.packer.sendableTo(x.peer, missing), x.theirs, room)
	if gapless && pack.CutHoles(m) || e.recovery.markSuspectHoles(m, x.peer) {
		if done.Size = e.cfg.Codec.Size(m); len(m.Batches) == 0 {
			done.Used = 0
		}
	}
	x.sent += done.Used
	return done.Size
}

// prepareForUpdates adds the exceptions that must accompany open holes to a message. If they don't
// fit, it returns gapless, and the message must not have open holes. If ok is false, there is no
// room for updates at all.
func (pk *packer) prepareForUpdates(m *Message, x *exchange) (gapless, ok bool) {
	m.Exceptions = unsentExceptions(x.sentExceptions, pk.state.exceptions())
	if ok = pk.hasRoom(m); !ok && len(m.Reports) > 0 {
		reports := m.Reports
		m.Reports = nil // later exchanges can carry them
		if ok = pk.hasRoom(m); !ok {
			m.Reports = reports
		}
	}
	if gapless = !ok; gapless {
		m.Exceptions = nil
		ok = pk.hasRoom(m)
	}
	return gapless, ok
}

// pack fills m with up to room bytes of updates for a peer with the vector theirs.
func (pk *packer) pack(m *Message, to *peer, missing []candidate, theirs *vector.Vector, room int) pack.Packed {
	all := make([]pack.Candidate, len(missing))
	for i, c := range missing {
		all[i] = c.toPack()
	}
	return pk.updates.Fill(m, all, theirs.Version, room, pk.fitsFor(to))
}

func (pk *packer) fitsFor(to *peer) pack.Fits {
	return func(n, write int) bool { return pk.fits(to, n, write) }
}

func (c candidate) toPack() pack.Candidate {
	r := c.replica
	return pack.Candidate{
		Replica: r.id, From: c.from, Version: r.version, Floor: r.floor, Log: &r.log, Arrivals: r.arrivals,
		SupersededElsewhere: r.supersededElsewhere,
	}
}

// successorOf returns the update that superseded d, if that is known. The replica of d must exist.
func (st *state) successorOf(d clock.Dot) (clock.Dot, bool) {
	r, version, ok := st.lookup(d.Replica).successor(st.era, d.Version)
	if !ok {
		return clock.Dot{}, false
	}
	return clock.Dot{Replica: r.id, Version: version}, true
}

// Reuse returns a message to the engine so that its memory can be reused. The message must come
// from an [Envelope] with a nonzero Size, and must not be used afterward. Calling Reuse is
// optional.
func (e *Engine) Reuse(m *Message) { e.packer.updates.Reuse(m) }

// packNext fills m with the next updates of a catch-up. Its size limits are divided by divisor.
func (pk *packer) packNext(m *Message, x *exchange, divisor int) pack.Packed {
	s := x.serving
	p := pk.updates.Begin(m, pk.fitsFor(x.peer))
	room, maxUpdates := min(s.messageSize, chunkSize/divisor), maxUpdatesPerMessage/divisor
	done := 0
	for i := range s.pending {
		if p.Updates() == maxUpdates {
			break
		}
		c := &s.pending[i]
		if !pk.state.isObsolete(*c) {
			toPack, fits := c.toPack(), false
			c.from, fits = p.Add(&toPack, maxUpdates-p.Updates(), room)
			if !fits || c.from < c.replica.version {
				break // the message is full
			}
		}
		done++
	}
	s.pending = s.pending[done:]
	return p.Finish(x.theirs.Version)
}

// maxSnapshots limits how many resyncs a node serves snapshots for at a time. Each keeps a pointer
// and a hash for every update that its peer lacked.
const maxSnapshots = 2

// A snapshotRange is one replica's part of a resync snapshot.
type snapshotRange struct {
	replica clock.Replica
	from    clock.Version // the peer has everything up to here
	through clock.Version
	floor   clock.Version
	updates []updates.Entry
	wanted  bool // the peer still lacks some of it
}

// takeResyncSnapshot captures all updates that a peer lacks, and reports false if this node is
// already serving too many snapshots. Updates that are superseded later are still sent. The peer
// thus ends up with exactly this node's current state, without holes that only newer updates
// explain.
func (e *Engine) takeResyncSnapshot(now time.Time, x *exchange) bool {
	serving := 0
	for _, p := range e.peers.active {
		if y := p.incoming; y != nil && y != x && y.snapshot != nil && now.Sub(y.lastActive) < e.cfg.Timeout {
			serving++
		}
	}
	if serving >= maxSnapshots {
		return false
	}
	x.snapshot, x.suspectHoles = []snapshotRange{}, e.recovery.suspectHolesFor(x.peer)
	for _, c := range e.packer.sendableTo(x.peer, e.state.missingFrom(now, x.theirs)) {
		r := snapshotRange{replica: c.replica.id, from: c.from, through: c.replica.version, floor: c.replica.floor, wanted: true}
		for en := range c.replica.log.After(c.from) {
			r.updates = append(r.updates, en)
		}
		x.snapshot = append(x.snapshot, r)
	}
	return true
}

// advanceSnapshot records which parts of the snapshot the peer still lacks, according to a PULL.
func (x *exchange) advanceSnapshot(known []DigestEntry) {
	i := 0
	for j := range x.snapshot {
		r := &x.snapshot[j]
		for i < len(known) && known[i].Replica.Compare(r.replica) < 0 {
			i++
		}
		if r.wanted = i < len(known) && known[i].Replica == r.replica; !r.wanted {
			continue
		}
		r.from = min(max(r.from, known[i].Version), r.through)
		for len(r.updates) > 0 && r.updates[0].Update.Version <= r.from {
			r.updates = r.updates[1:]
		}
	}
}

// fillFromSnapshot packs the next part of a snapshot into m, replica by replica, regardless of the
// budget. It returns an upper bound on the size of m.
func (pk *packer) fillFromSnapshot(m *Message, x *exchange) int {
	sizer := pk.cfg.Codec.Sizer(m)
	size := pk.cfg.Codec.Size(m)
	limit := min(size+chunkSize, pk.cfg.MaxStream)
	sent := 0
	for i := range x.snapshot {
		r := &x.snapshot[i]
		if !r.wanted || r.from == r.through {
			continue
		}
		b := Batch{Replica: r.replica, From: r.from, Through: min(r.through, r.from+MaxSpan), Floor: r.floor}
		n := sizer.Begin(&b)
		if n > limit && (len(m.Batches) > 0 || n > pk.cfg.MaxStream) {
			break
		}
		fitted, full := n, false
		for _, en := range r.updates {
			u := en.Update
			if u.Version > b.Through {
				break
			}
			if pk.hasher.IsDamaged(en) {
				m.Unsure = true // the update is left out, and its hole must not count as dead
				continue
			}
			if full = len(b.Updates) == MaxBatch; !full {
				n = sizer.Add(u)
				alone := sent == len(b.Updates) && (sent == 0 || pack.IsJoined(b.Updates[0], u)) // R2
				full = n > limit && !(alone && pk.fits(x.peer, n, pack.WriteSize(pk.cfg.Codec, b.Updates, u)))
				if full && !alone {
					whole := pack.WholeBefore(b.Updates, u)
					sent -= len(b.Updates) - whole
					b.Updates = b.Updates[:whole]
				}
			}
			if full {
				break
			}
			fitted = n
			b.Updates = append(b.Updates, u)
			sent++
		}
		if full && len(b.Updates) == 0 {
			break
		}
		if full {
			b.Through = b.Updates[len(b.Updates)-1].Version
		}
		size = fitted
		m.Batches = append(m.Batches, b)
		if full {
			break
		}
	}
	m.Unsure = m.Unsure || hasSuspectHole(m, x.suspectHoles)
	pk.stats.UpdatesSent += uint64(sent)
	return size
}
