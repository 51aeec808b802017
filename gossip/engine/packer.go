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

// MaxUpdate limits only what this node writes. Others may write larger updates: a message with
// one of them is longer than MaxStream, by as much as the update is longer than MaxUpdate.
//
// Nodes that read only FormatBase demand that all nodes have one MaxUpdate. Each is told its
// own, and is sent nothing that is longer than it takes: an update that is too large for it
// reaches it never, and what its writer wrote later only once the update is superseded.

const (
	// maxBaseMessage is how long a message may be that any node takes, in bytes.
	maxBaseMessage = 4<<20 - messageOverhead
	// maxListMessage is how long a message may be that has no updates.
	maxListMessage = 1<<20 + messageOverhead
)

// maxUpdateFor returns what a message to a peer says of MaxUpdate.
func (pk *packer) maxUpdateFor(p *peer) uint32 {
	if p != nil && p.format == FormatBase && p.maxUpdate > 0 {
		return p.maxUpdate
	}
	return uint32(pk.cfg.MaxUpdate)
}

// maxMessageFor returns how many bytes a message to a peer may have.
func (pk *packer) maxMessageFor(p *peer) int {
	if p.format > FormatBase {
		return math.MaxInt
	}
	return max(maxBaseMessage, int(pk.maxUpdateFor(p))+messageOverhead)
}

// fits reports whether a message to a peer may have n bytes if so many of them are those of its
// only write.
func (pk *packer) fits(p *peer, n, write int) bool {
	beyond := max(0, write-pk.cfg.MaxUpdate)
	return n <= min(pk.cfg.MaxStream+beyond, pk.maxMessageFor(p))
}

// sendableTo leaves out of what a peer lacks the replicas whose next update is too large for it, and
// everything if this node only takes from it.
func (pk *packer) sendableTo(p *peer, missing []candidate) []candidate {
	if p.isUpstream() {
		return nil
	}
	upper := pk.maxMessageFor(p) - messageOverhead
	isTooLarge := func(c candidate) bool {
		u := c.replica.log.Next(c.from)
		return u != nil && len(u.Key)+len(u.Value) > upper
	}
	if !slices.ContainsFunc(missing, isTooLarge) {
		return missing
	}
	return slices.DeleteFunc(slices.Clone(missing), isTooLarge)
}

// maxListSize returns how many bytes a message may have that has no updates.
func (pk *packer) maxListSize() int { return min(pk.cfg.MaxStream, maxListMessage) }

// hasRoom reports whether m leaves room for the largest update in a stream message.
func (pk *packer) hasRoom(m *Message) bool {
	return pk.cfg.Codec.Size(m)+pk.cfg.MaxUpdate <= pk.cfg.MaxStream
}

// halfMessage is half of what a message has beside the largest update.
func (pk *packer) halfMessage() int { return (pk.cfg.MaxStream - pk.cfg.MaxUpdate) / 2 }

// fitEntries gives a PULL as many entries as fit into a message of at most limit bytes.
func (pk *packer) fitEntries(pull *Message, ask []DigestEntry, limit int) {
	fit := sort.Search(len(ask), func(i int) bool {
		pull.Digest.Entries = ask[:i+1]
		return pk.cfg.Codec.Size(pull) > limit
	})
	pull.Digest.Entries = ask[:fit]
}

// fill packs what the peer lacks into m, as the exchange's budget and the peer's
// credit allow, and returns m's size. A message beside whose exceptions no update
// fits carries none of them, and no open hole; one whose digest leaves no room
// carries no updates.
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

// prepareForUpdates gives a message that is to have updates the exceptions that go with open holes.
// gapless: it must not have open holes; !ok: it has no room for updates.
func (pk *packer) prepareForUpdates(m *Message, x *exchange) (gapless, ok bool) {
	m.Exceptions = unsentExceptions(x.sentExceptions, pk.state.exceptions())
	if ok = pk.hasRoom(m); !ok && len(m.Reports) > 0 {
		reports := m.Reports
		m.Reports = nil // they can wait: others have them, too, and every exchange brings some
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

// pack fills m with what a peer lacks, whose digest this is, as far as room bytes go.
func (pk *packer) pack(m *Message, to *peer, missing []candidate, theirs *vector.Vector, room int) pack.Packed {
	all := make([]pack.Candidate, len(missing))
	for i, c := range missing {
		all[i] = c.toPack()
	}
	return pk.updates.Fill(m, all, theirs.Version, room, pk.fitsFor(to))
}

// fitsFor returns which messages to a peer may have so many bytes.
func (pk *packer) fitsFor(to *peer) pack.Fits {
	return func(n, write int) bool { return pk.fits(to, n, write) }
}

// toPack returns what packing needs to know of a candidate.
func (c candidate) toPack() pack.Candidate {
	r := c.replica
	return pack.Candidate{
		Replica: r.id, From: c.from, Version: r.version, Floor: r.floor, Log: &r.log, Arrivals: r.arrivals,
		Elsewhere: r.supersededElsewhere,
	}
}

// successorOf returns what made an update of a retained replica redundant, if that is known.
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

// packNext fills m with what is next.
func (pk *packer) packNext(m *Message, x *exchange, smaller int) pack.Packed {
	s := x.serving
	p := pk.updates.Begin(m, pk.fitsFor(x.peer))
	room, upper := min(s.messageSize, chunkSize/smaller), maxUpdatesPerMessage/smaller
	done := 0
	for i := range s.pending {
		if p.Updates() == upper {
			break
		}
		c := &s.pending[i]
		if !pk.state.isObsolete(*c) {
			lacks, fits := c.toPack(), false
			c.from, fits = p.Add(&lacks, upper-p.Updates(), room)
			if !fits || c.from < c.replica.version {
				break // nothing more fits, or there are as many as a message may have
			}
		}
		done++
	}
	s.pending = s.pending[done:]
	return p.Finish(x.theirs.Version)
}

// maxSnapshots bounds how many cleaning exchanges a node serves at a time: each keeps a
// pointer and a hash per update that its peer lacked.
const maxSnapshots = 2

// snapshotRange is what a snapshot has of one replica.
type snapshotRange struct {
	replica clock.Replica
	from    clock.Version // the peer knows up to here, or was sent it
	through clock.Version
	floor   clock.Version
	updates []updates.Entry
	wanted  bool // the peer still lacks some of it
}

// takeResyncSnapshot takes a snapshot of all that a peer lacks, if this node
// does not serve too many already. What is superseded afterwards is still
// sent: the peer ends with exactly this node's state of now, and no hole that
// only something newer explains.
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

// advanceSnapshot notes what a pull says: what the peer still lacks, and from where on.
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

// fillFromSnapshot packs the next part of a snapshot into m, replica by replica,
// outside of the budget, and returns m's size or a little more.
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
		begun, full := n, false
		for _, en := range r.updates {
			u := en.Update
			if u.Version > b.Through {
				break
			}
			if pk.hasher.IsDamaged(en) {
				m.Unsure = true // it is not passed on, and its hole is not dead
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
			begun = n
			b.Updates = append(b.Updates, u)
			sent++
		}
		if full && len(b.Updates) == 0 {
			break
		}
		if full {
			b.Through = b.Updates[len(b.Updates)-1].Version
		}
		size = begun
		m.Batches = append(m.Batches, b)
		if full {
			break
		}
	}
	m.Unsure = m.Unsure || hasSuspectHole(m, x.suspectHoles)
	pk.stats.UpdatesSent += uint64(sent)
	return size
}
