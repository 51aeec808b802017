package engine

import (
	"bytes"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/schedule"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/sketch"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/updates"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/vector"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// minRetryCells is how many cells a sketch has at least after one that could not be read: a message more costs
// more than a few cells.
const minRetryCells = 32

// sketcher is what it takes to make and read sketches of this node's vector.
type sketcher struct {
	cfg    *Config
	state  *state
	rounds *schedule.Timer
	hasher *updates.Hasher

	vector    *sketch.Vector  // nil: none was needed
	source    *vector.Vector  // the snapshot that it stands for
	differing float64         // replicas that differed of late between two nodes, as a mean
	recent    [8]recentVector // the latest ones; the next one takes the place of told[next]
	next      int
}

// recentVector is a vector of this node, without what was held.
type recentVector struct {
	vector *vector.Vector
	sum    Hash
	cells  []byte // the first ones
}

// recall returns the vector of which this is a sketch; nil: it is none of the latest.
func (sk *sketcher) recall(k *message.Sketch) *vector.Vector {
	for _, t := range sk.recent {
		if t.vector != nil && t.sum == k.Sum && bytes.HasPrefix(k.Cells, t.cells) {
			return t.vector
		}
	}
	return nil
}

// receivedVector is what the SYN or ACK that is being handled shows of its sender's vector.
type receivedVector struct {
	vector  *vector.Vector
	decoded *decodedSketch // of the sketch in a SYN; nil: it has none
}

// decodedSketch is what the sketch in a SYN stood for.
type decodedSketch struct {
	sketched *vector.Vector // the vector, but for replicas that this node cannot name; nothing is held
	vector   *vector.Vector // the same with what is held
	sum      Hash           // of said
	unknown  []uint64       // the other replicas, by their ids; if there are any, the rest is not proved yet
	missing  uint64         // versions that there are of those
	listed   []DigestEntry  // what the SYN says besides
}

// encoderFor returns a snapshot of this node's vector as sketches take it.
func (sk *sketcher) encoderFor(mine *vector.Vector) *sketch.Vector {
	if sk.vector == nil {
		sk.vector, sk.source = sketch.New(sk.hasher, sketch.Bits{ID: sk.cfg.Sketches.IDBits, Sum: sk.cfg.Sketches.SumBits}), new(vector.Vector)
	}
	if sk.source == mine {
		return sk.vector
	}
	news := 0
	for _, d := range vector.Differences(sk.source, mine) {
		sk.vector.Set(d.Entry)
		news++
	}
	if sk.rounds.IsEager() && sk.source.Len() > 0 { // no links bring them to others
		sk.differing = max(sk.differing, float64(news))
	}
	sk.source = mine
	sk.recent[sk.next] = recentVector{sk.state.withoutHeld(mine), sk.vector.Sum(), sk.vector.Sketch(sketch.Cells(0))}
	sk.next = (sk.next + 1) % len(sk.recent)
	return sk.vector
}

// recordDifferences notes how many replicas differed between two nodes.
func (sk *sketcher) recordDifferences(n int) { sk.differing += (float64(n) - sk.differing) / 4 }

// canSend reports whether a SYN to p may have a sketch in place of the vector. Not to a peer that has
// not shown to read them, or may be another life by now: it has not answered two of them. A node that is
// dirty needs more than a sketch tells, and so does one that has just met a guest.
func (sk *sketcher) canSend(p *peer, syn *Message, replicas int) bool {
	from := sk.cfg.Sketches.From
	return from >= 0 && replicas >= from && max(p.format, p.announcedFormat) >= FormatSketch && p.unansweredSketches < 2 && !syn.Cleaning && !p.isNewStreamPeer()
}

// cellsFor returns how many cells the sketch in a SYN to p has; 0: the whole vector is shorter.
func (sk *sketcher) cellsFor(p *peer, replicas int) int {
	cfg := &sk.cfg.Sketches
	n := max(cfg.Cells, int(p.cells))
	if n == 0 {
		n = sketch.Cells(sk.differing)
	}
	if n > sketch.Most || n >= replicas && n > cfg.Cells { // an entry takes about as many bytes as a cell
		return 0
	}
	return n
}

// sketchSyn puts a sketch into a SYN in place of the vector, if that is shorter and p reads it. Beside it
// are the entries that the peer is to leave out: what is held, and what is streamed.
func (e *Engine) sketchSyn(now time.Time, p *peer, x *exchange, syn *Message, streamed []DigestEntry) bool {
	if !e.sketcher.canSend(p, syn, x.ours.Len()) {
		return false
	}
	v := e.sketcher.encoderFor(x.ours)
	n := e.sketcher.cellsFor(p, x.ours.Len())
	if n == 0 || v.IsAmbiguous() {
		return false
	}
	short := *syn
	short.Format = max(p.format, p.announcedFormat)
	e.time.stamp(now, &short)
	short.Digest = Digest{Base: syn.Digest.Base, Entries: vector.Patch(e.state.held, streamed), Sketch: &message.Sketch{Sum: v.Sum(), Cells: v.Sketch(n)}}
	if !e.packer.hasRoomForSketch(short) {
		return false
	}
	*syn, x.cells, x.sketched, x.sum = short, n, e.state.withoutHeld(x.ours), v.Sum()
	return true
}

// hasRoomForSketch reports whether a message with a sketch fits in one piece, even if this node's
// exceptions are added to it. A sketch cannot be sent in parts.
func (pk *packer) hasRoomForSketch(m Message) bool {
	if pk.state.behind > 0 {
		m.Exceptions = pk.state.exceptions()
	}
	return pk.hasRoom(&m)
}

// decodeSyn returns a SYN with the vector that its sketch stands for; nil: it cannot be read, and the
// peer is told so. all: nor can one with replicas that this node cannot name.
func (e *Engine) decodeSyn(now time.Time, p *peer, syn *Message, all bool, out *Output) (*Message, *decodedSketch) {
	s := syn.Digest.Sketch
	if s == nil {
		return syn, nil
	}
	own := e.state.snapshot(now)
	d, ok := e.sketcher.difference(own, syn)
	if !ok || all && len(d.Unknown) > 0 {
		ack := e.newMessage(now, p, Ack, syn.Exchange)
		ack.To, ack.Format = syn.From.Epoch, min(formatShownBy(syn), e.cfg.newestFormat())
		ack.Digest.Sketch = &message.Sketch{Unread: true}
		out.send(p.name, false, ack)
		return nil, nil
	}
	if !e.peers.followers[p.name] { // it always differs by what its own cluster wrote
		e.sketcher.recordDifferences(d.Len())
	}
	r := &decodedSketch{sketched: e.state.withoutHeld(own), sum: d.Sum, unknown: d.Unknown, missing: d.Versions, listed: syn.Digest.Entries}
	differing := make([]DigestEntry, len(d.Entries))
	for i := range d.Entries {
		differing[i].Entry = d.Entries[i]
	}
	if r.vector = own; d.Len() > 0 {
		r.sketched = r.sketched.With(differing)
		r.vector = r.sketched.With(r.listed)
	}
	whole := *syn
	whole.Digest = Digest{Full: true, Base: syn.Digest.Base, Entries: differing}
	return &whole, r
}

// difference returns how the vector that the sketch in a SYN stands for differs from this node's. Often it is one
// that this node had: its peer has heard of nothing since. Then the sketch may be too short to be read.
func (sk *sketcher) difference(own *vector.Vector, syn *Message) (d sketch.Difference, ok bool) {
	s, v := syn.Digest.Sketch, sk.encoderFor(own)
	if then := sk.recall(s); then != nil && len(unknownTo(then, own)) == 0 {
		d.Sum = s.Sum
		for here, there := range vector.Differences(own, then) {
			if here.Version != there.Version {
				d.Entries = append(d.Entries, there.Entry)
			}
		}
		return d, true
	}
	listed := make([]clock.Entry, len(syn.Digest.Entries))
	for i, d := range syn.Digest.Entries {
		listed[i] = d.Entry
	}
	return v.Read(s.Cells, s.Sum, listed)
}

// withoutHeld returns the latest snapshot without saying what is held.
func (st *state) withoutHeld(own *vector.Vector) *vector.Vector {
	held := slices.Clone(st.held)
	for i := range held {
		held[i].Held = false
	}
	return own.With(held)
}

// sketchAck gives an ACK a digest that says only where this node's vector differs from that of a SYN
// which came as a sketch. One that differs much, or has to go in parts, is to be whole.
func (e *Engine) sketchAck(ack *Message, x *exchange, mine *vector.Vector) bool {
	r := x.decoded
	if r == nil {
		return false
	}
	short := *ack
	short.Digest = Digest{Base: ack.Digest.Base, Entries: vector.Diff(r.sketched, mine), Sketch: &message.Sketch{
		Sum: e.sketcher.encoderFor(x.ours).Sum().Plus(r.sum), Unknown: r.unknown,
	}}
	if len(short.Digest.Entries)+len(r.unknown) >= mine.Len() || !e.packer.hasRoomForSketch(short) {
		return false
	}
	ack.Digest = short.Digest
	return true
}

// decodeAck returns the vector of an ACK that says only where it differs from this node's SYN; false:
// one of the two has read the other one wrongly.
func (sk *sketcher) decodeAck(x *exchange, d *Digest) (theirs *vector.Vector, ok bool) {
	v := sk.vector
	read := x.sum
	unknown := make([]DigestEntry, len(d.Sketch.Unknown))
	for i, id := range d.Sketch.Unknown {
		r, ok := v.Named(id)
		version := x.sketched.Version(r)
		if !ok || version == 0 {
			return nil, false
		}
		unknown[i].Replica = r
		read = read.Minus(v.Hash(clock.Entry{Replica: r, Version: version}))
	}
	slices.SortFunc(unknown, func(a, b DigestEntry) int { return a.Replica.Compare(b.Replica) })
	theirs = x.sketched.With(unknown)
	sum := read
	for _, c := range d.Entries {
		sum = sum.Minus(v.Hash(clock.Entry{Replica: c.Replica, Version: theirs.Version(c.Replica)})).Plus(v.Hash(c.Entry))
	}
	return theirs.With(d.Entries), sum.Plus(read) == d.Sketch.Sum
}

// unknownTo returns what a peer with this vector cannot name in a sketch of another one.
func unknownTo(mine, theirs *vector.Vector) (all []DigestEntry) {
	for d, own := range vector.Differences(theirs, mine) {
		if d.Version == 0 && own.Version > 0 {
			all = append(all, own)
		}
	}
	return all
}

// decodeSketch notes the vector that the sketch in a SYN or an ACK stands for. It returns the message with a digest
// of what this node has otherwise, or may have; nil: there is nothing to handle.
func (e *Engine) decodeSketch(now time.Time, p *peer, m *Message, out *Output) *Message {
	e.received = receivedVector{}
	s := m.Digest.Sketch
	if s == nil {
		return m
	}
	if m.Kind == Syn {
		if m.Exchange <= p.lastAnswered {
			return nil // repeated or late
		}
		if m, e.received.decoded = e.decodeSyn(now, p, m, false, out); m != nil {
			e.received.vector = e.received.decoded.vector
		}
		return m
	}
	x := p.outgoing
	if x == nil || x.id != m.Exchange || x.theirs != nil || x.cells == 0 {
		return stripSketch(m)
	}
	if !s.Unread {
		if theirs, ok := e.sketcher.decodeAck(x, &m.Digest); ok {
			if !p.isUpstream() {
				e.sketcher.recordDifferences(len(m.Digest.Entries) + len(s.Unknown))
			}
			e.received.vector = theirs
			whole := *m
			whole.Digest = Digest{Full: true, Base: m.Digest.Base, Entries: vector.Compact(m.Digest.Entries)}
			return &whole
		}
		x.cells = sketch.Most // the next one is whole
	}
	e.recordReply(now, p, m.Exchange)
	p.cells, p.outgoing = int32(max(4*x.cells, minRetryCells)), nil
	e.startExchange(now, p, out)
	return nil
}

// observeHeads notes what a message shows to exist, and returns what is certain of its sender's vector.
func (e *Engine) observeHeads(m *Message) *vector.Vector {
	theirs, shown := e.received.vector, m.Digest.Entries
	if r := e.received.decoded; r != nil && len(r.unknown) > 0 {
		theirs, shown = nil, r.listed
	}
	if e.state.isRetired(m.From) {
		theirs, shown = nil, nil
	}
	if e.state.recordHeads(shown); theirs == nil {
		return vector.Of(shown)
	}
	return theirs
}

// setReceivedVector notes the vector of a SYN or an ACK whose digest is whole, but for what has vanished, and
// reports whether it is all that the sender knows.
func (e *Engine) setReceivedVector(now time.Time, m *Message) bool {
	h := &e.received
	switch {
	case h.vector == nil:
		h.vector = vector.Of(m.Digest.Entries)
	case e.state.isRetired(m.From):
		h.vector = new(vector.Vector)
	case e.state.retired.Len() > 0:
		var gone []DigestEntry
		for d := range vector.Differences(h.vector, e.state.snapshot(now)) {
			if e.IsVanished(d.Replica) {
				gone = append(gone, DigestEntry{Entry: clock.Entry{Replica: d.Replica}})
			}
		}
		h.vector = h.vector.With(gone)
	}
	return m.SaysEqual() || m.Digest.Full && (h.decoded == nil || len(h.decoded.unknown) == 0)
}

// stripSketch returns an ACK without a sketch that nobody can read any more: of the vector, it only shows
// some entries.
func stripSketch(ack *Message) *Message {
	late := *ack
	late.Digest = Digest{Entries: vector.Compact(ack.Digest.Entries)}
	return &late
}

// vectorChanges returns what the peer of an exchange does not know of this node's vector of now: what has
// changed since it was told, and what it could not name then.
func (e *Engine) vectorChanges(now time.Time, x *exchange) []DigestEntry {
	return vector.Patch(x.unknownToPeer, vector.Changed(x.ours, e.state.snapshot(now)))
}
