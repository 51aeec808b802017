package wire

import (
	"math"
	"slices"
	"time"

	"pgregory.net/rapid"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// gen generates random valid messages. It uses few names, so that they repeat, and numbers of all
// sizes.
type gen struct {
	t    *rapid.T
	hlc  clock.Timestamp
	wide bool // use many distinct replicas

	proofs bool // updates may have proofs
}

func (g gen) number() uint64 {
	return rapid.Uint64().Draw(g.t, "number") >> rapid.IntRange(0, 63).Draw(g.t, "shift")
}

func (g gen) bool() bool { return rapid.Bool().Draw(g.t, "bool") }

func (g gen) count(limit int) int {
	return max(0, rapid.IntRange(-limit, limit).Draw(g.t, "count"))
}

func (g gen) bytes() []byte {
	n := rapid.SampledFrom([]int{0, 1, 20, 255, 256, 300}).Draw(g.t, "length")
	if n == 0 {
		return nil
	}
	return make([]byte, n)
}

// key returns a key that shares a prefix of any length with other keys.
func (g gen) key() []byte {
	key := g.bytes()
	if len(key) > 0 {
		key[rapid.IntRange(0, len(key)-1).Draw(g.t, "difference")] = 1
	}
	return key
}

func (g gen) replica() clock.Replica {
	nodes := []string{"", "a", "b", "node-with-a-name-of-more-than-31-bytes"}
	r := clock.Replica{Node: rapid.SampledFrom(nodes).Draw(g.t, "node"), Epoch: uint64(g.count(3))}
	if g.wide {
		r.Epoch = g.number()
	}
	return r
}

func (g gen) space() string {
	return rapid.SampledFrom([]string{"", "settings", "carts"}).Draw(g.t, "space")
}

func (g gen) version() clock.Version { return clock.Version(g.number()) }

func (g gen) hash() message.Hash { return message.Hash{Hi: g.number(), Lo: g.number()} }

// time returns a timestamp at any kind of distance from last, in either direction.
func (g gen) time(last clock.Timestamp) clock.Timestamp {
	d := clock.Timestamp(g.number())
	switch rapid.IntRange(0, 5).Draw(g.t, "time") {
	case 0:
		return last + 1
	case 1:
		return last + d<<logicalBits
	case 2:
		return (last + d) &^ maxLogical
	case 3:
		return last - d&^maxLogical
	case 4:
		return last - d
	default:
		return d
	}
}

func (g gen) vector(limit int) clock.Vector {
	var v clock.Vector
	for range g.count(limit) {
		v.Set(g.replica(), max(g.version(), 1))
	}
	return v
}

func (g gen) entries(limit int) []clock.Entry {
	var entries []clock.Entry
	for range g.count(limit) {
		entries = append(entries, clock.Entry{Replica: g.replica(), Version: g.version()})
	}
	return entries
}

func (g gen) update(d clock.Dot, last clock.Timestamp) *model.Update {
	u := &model.Update{Dot: d, Time: g.time(last), Space: g.space(), Key: g.key(), Value: g.bytes()}
	if g.bool() {
		u.Kind = model.Kind(g.count(255))
		u.Context = g.vector(3)
		var deps []clock.Dot
		for range g.count(3) {
			deps = append(deps, clock.Dot{Replica: g.replica(), Version: g.version()})
		}
		u.Deps = clock.NewDots(deps)
		if g.bool() {
			u.Expires = g.time(u.Time)
		}
	}
	if g.proofs && g.bool() {
		proof := 1 + g.count(200)
		u.SetValue(make([]byte, len(u.Value)+proof), proof)
	}
	return u
}

func (g gen) batch(limit int) message.Batch {
	b := message.Batch{Replica: g.replica(), From: g.version() / 4, Floor: g.version(), Closed: g.bool()}
	v, last := b.From, g.hlc
	for range g.count(limit) {
		v += 1 + clock.Version(g.number()>>35)
		u := g.update(clock.Dot{Replica: b.Replica, Version: v}, last)
		b.Updates = append(b.Updates, u)
		last = u.Time
	}
	b.Through = min(v+clock.Version(g.number()/4), b.From+message.MaxSpan)
	return b
}

func (g gen) digest() message.Digest {
	d := message.Digest{Full: g.bool()}
	if g.bool() {
		d.Base = g.number()
		d.Parts = uint16(g.number())
		d.Part = uint16(g.number()) % max(d.Parts, 1)
	}
	for r, v := range g.vector(20).All() {
		e := message.DigestEntry{Replica: r, Version: v, Held: g.bool()}
		d.Entries = append(d.Entries, e)
	}
	if g.bool() {
		d.Sketch = &message.Sketch{Sum: g.hash(), Cells: g.bytes(), Unread: g.bool()}
		for range g.count(3) {
			d.Sketch.Unknown = append(d.Sketch.Unknown, g.number())
		}
	}
	return d
}

func (g gen) repair() *message.RepairStep {
	s := &message.RepairStep{
		Phase: message.RepairPhase(rapid.IntRange(int(message.RepairHashes), int(message.RepairVerdict)).Draw(g.t, "phase")),
		Space: g.space(),
	}
	for range g.count(4) {
		h := message.ReplicaHash{Replica: g.replica(), Through: g.version(), Floor: g.version(), Hash: g.hash()}
		h.From = g.version()
		s.Hashes = append(s.Hashes, h)
	}
	if g.bool() {
		s.Range = message.Range{Replica: g.replica(), From: g.version(), Through: g.version()}
	}
	dots := g.versions(5)
	for _, v := range dots {
		s.Dots = append(s.Dots, message.RepairDot{Version: v, Content: g.number()})
	}
	for r := range g.vector(4).All() {
		for _, v := range g.versions(4) {
			s.Updates = append(s.Updates, g.update(clock.Dot{Replica: r, Version: v}, g.hlc))
		}
	}
	return s
}

// versions returns ascending, nonzero versions.
func (g gen) versions(limit int) []clock.Version {
	var vs []clock.Version
	for range g.count(limit) {
		if v := g.version(); v > 0 {
			vs = append(vs, v)
		}
	}
	slices.Sort(vs)
	return slices.Compact(vs)
}

// message returns a message of the given kind.
func (g gen) message(kind message.Kind) *message.Message {
	g.hlc = clock.Timestamp(g.number())
	g.wide = g.bool()
	m := &message.Message{
		Kind: kind, From: g.replica(), Exchange: g.number(), HLC: g.hlc,
		Credit: uint32(g.number()), Same: g.bool(), CatchUp: g.bool(), To: g.number(), Cleaning: g.bool(),
		Joining: g.bool(), Admits: g.bool(), Relays: g.bool(), Unsure: g.bool(),
	}
	m.Starting, m.Incomplete, m.Leaving = g.bool(), g.bool(), g.bool()
	m.Clean, m.Stale = g.bool(), g.bool()
	m.ShortReports = g.bool()
	if g.bool() {
		m.Stranded = 100*24*time.Hour + time.Millisecond
	}
	g.proofs = kind <= message.Graft
	if g.bool() {
		rate := rapid.Float64Range(0, math.MaxFloat64)
		m.Rates = message.Rates{Desired: rate.Draw(g.t, "ρ"), Maximum: rate.Draw(g.t, "τ"), Capacity: rate.Draw(g.t, "capacity"), Pending: uint32(g.number())}
	}
	m.Clock, m.Time = clock.Timestamp(g.number())<<logicalBits, clock.Timestamp(g.number())<<logicalBits
	if g.bool() {
		m.Digest = g.digest()
	}
	m.Exceptions = slices.Compact(g.entries(4)) // a repeated entry can mark an account
	if m.Kind == message.Ack && len(m.Exceptions) > 0 && g.bool() {
		isOwn := func(x clock.Entry) bool { return x.Replica == m.From }
		m.Account = &message.Account{Below: append([]clock.Entry{}, slices.DeleteFunc(g.entries(4), isOwn)...)}
	}
	for range g.count(3) {
		h := message.SpaceHash{Space: g.space(), Hash: g.hash(), Relayed: g.bool()}
		if !h.Relayed {
			h.Type = g.space()
		}
		m.Hashes = append(m.Hashes, h)
	}
	for range g.count(2) {
		m.Types = append(m.Types, message.SpaceType{Space: g.space(), Type: "map", Basis: message.TypeBasis(g.count(int(message.TypeWritten)))})
	}
	if g.bool() {
		m.ReportSum = g.number()
	}
	for range g.count(3) {
		m.Reports = append(m.Reports, message.Report{
			Member: g.replica(), Head: g.version(), HLC: clock.Timestamp(g.number()),
			Safe: clock.Timestamp(g.number()), View: g.hash(), Outside: g.hash(), Waits: g.bool(),
		})
	}
	if g.bool() {
		m.RetiredSum = g.number()
	}
	for range g.count(3) {
		t := message.Retirement{Node: g.replica().Node, Gone: g.number(), Final: g.version(), Vanished: g.epochs(), Before: g.number(), Kept: g.epochs(), Proof: g.number()}
		m.Retired = append(m.Retired, t)
	}
	for i := range m.Reports {
		r := &m.Reports[i]
		r.Seats = g.number()
		if i > 0 && g.bool() {
			r.Safe = m.Reports[i-1].Safe
		}
		if i > 0 && g.bool() {
			r.View = m.Reports[i-1].View
			r.Outside = m.Reports[i-1].Outside
			r.Seats = m.Reports[i-1].Seats
		}
	}
	for i := range m.Retired {
		t := &m.Retired[i]
		t.Retracted = g.bool()
		for _, epoch := range t.Vanished {
			if g.bool() {
				t.Prunings = append(t.Prunings, message.Pruning{Epoch: epoch, Version: clock.Version(g.number()), Turn: min(g.number(), message.Sealed)})
			}
		}
	}
	for range g.count(3) {
		seat := message.Seat{Node: "n" + g.replica().Node, Turn: g.number(), Failed: clock.Timestamp(g.number()), Pinned: g.number()}
		if g.bool() {
			seat.Absence = message.Absence{Epoch: g.number(), Settled: clock.Timestamp(g.number()), Weight: g.number(), Client: g.bool()}
		}
		m.SeatSum = g.number()
		m.Seats = append(m.Seats, seat)
	}
	switch kind {
	case message.Repair:
		m.Repair = g.repair()
	case message.Ask, message.Answer:
		m.Note = g.bytes()
	case message.Ack:
		m.Checkpoint = g.entries(4)
	case message.Pull, message.Push:
		if g.bool() {
			table := message.Table(g.number() % uint64(message.Tables))
			m.Page = &message.Page{Table: table, After: g.space(), Buckets: g.epochs(), More: g.bool()}
		}
	}
	if g.bool() {
		m.Doubts = &message.Doubts{Awaited: g.entries(3)}
		for _, x := range g.entries(4) {
			m.Doubts.Ranges = append(m.Doubts.Ranges, message.Range{Replica: x.Replica, From: g.version(), Through: x.Version})
		}
	}
	for range g.count(20) {
		m.Batches = append(m.Batches, g.batch(4))
	}
	return m
}

func (g gen) epochs() []uint64 {
	var all []uint64
	for range g.count(3) {
		all = append(all, g.number())
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (g gen) anyMessage() *message.Message {
	return g.message(message.Kind(rapid.IntRange(int(message.Syn), int(message.Answer)).Draw(g.t, "kind")))
}
