package wire

import (
	"bytes"
	"errors"
	"math"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// checkDecode is what holds for any input: no panic, and what decodes is a
// message that can be sent on. It returns nil when b is no message.
func checkDecode(t *testing.T, c *Codec, b []byte) *message.Message {
	t.Helper()
	m, err := c.Decode(b)
	if err != nil {
		if !errors.Is(err, ErrMalformed) && !errors.Is(err, ErrVersion) && !errors.Is(err, ErrCluster) {
			t.Fatalf("Decode(%x): error of no kind: %v", b, err)
		}
		return nil
	}
	again := c.Encode(m)
	if size := c.Size(m); size != len(again) {
		t.Fatalf("Size = %d, encoded to %d bytes: %x", size, len(again), b)
	}
	got, err := c.Decode(again)
	if err != nil || !reflect.DeepEqual(got, m) {
		t.Fatalf("%x decoded to\n%+v\nthen, by %x, to\n%+v, %v", b, m, again, got, err)
	}
	return m
}

// samples are messages of all kinds with every field in use.
func samples() []*message.Message {
	a, b := clock.Replica{Node: "a", Epoch: 1000}, clock.Replica{Node: "b", Epoch: 999}
	entry := func(r clock.Replica, v clock.Version) clock.Entry { return clock.Entry{Replica: r, Version: v} }
	update := func(r clock.Replica, v clock.Version) *model.Update {
		return &model.Update{Dot: clock.Dot{Replica: r, Version: v}, Time: start + clock.Timestamp(v), Space: "carts",
			Key: []byte("key"), Value: []byte("value")}
	}
	rich := update(b, 9)
	rich.Kind, rich.Expires, rich.Space = model.Tombstone|3, rich.Time+60_000<<logicalBits, "settings"
	rich.Context = clock.NewVector([]clock.Entry{entry(a, 4), entry(b, 8)})
	rich.Deps = clock.NewDots([]clock.Dot{{Replica: b, Version: 7}, {Replica: clock.Replica{Node: "c"}, Version: 300}})
	head := message.Message{From: a, To: 1_700, Exchange: 77, HLC: start + 1000<<logicalBits, MaxUpdate: 1 << 20, Credit: 65536}
	sample := func(k message.Kind, f func(m *message.Message)) *message.Message {
		m := head
		m.Kind = k
		f(&m)
		return &m
	}
	digest := message.Digest{Full: true, Part: 1, Parts: 2, Base: 5, Entries: []message.DigestEntry{
		{Entry: entry(a, 12)}, {Entry: entry(b, 70_000), Held: true},
	}}
	batches := []message.Batch{
		{Replica: b, From: 5, Through: 12, Floor: 2, Closed: true, Updates: []*model.Update{update(b, 6), rich, update(b, 10)}},
		{Replica: a, From: 5, Through: 6},
	}
	return []*message.Message{
		sample(message.Syn, func(m *message.Message) {
			m.Digest, m.Rates = digest, message.Rates{Desired: 10, Maximum: 20.5, Capacity: 100, Pending: 7}
			m.Exceptions, m.Cleaning = []clock.Entry{entry(b, 80_000)}, true
		}),
		sample(message.Ack, func(m *message.Message) {
			m.Same, m.Hashes = true, []message.SpaceHash{{Space: "carts", Hash: message.Hash{Hi: 1, Lo: 2}, Relayed: true}, {Space: "settings", Type: "map"}}
			m.Reports = []message.Report{{Member: b, Head: 3, HLC: start, Safe: 5, View: message.Hash{Hi: 3}, Outside: message.Hash{Lo: 4}, Waits: true}}
			m.ReportSum, m.Admits, m.Joining, m.Relays, m.Unsure, m.CatchUp = 9, true, true, true, true, true
			m.RetiredSum = 5
			m.Retired = []message.Retirement{{Node: "z", Gone: 7, Final: 8, Vanished: []uint64{6, 9}, Before: 5, Kept: []uint64{2, 4}, Proof: 3}}
		}),
		sample(message.Fin, func(m *message.Message) { m.Batches, m.Digest.Entries = batches, digest.Entries[:1] }),
		sample(message.Pull, func(m *message.Message) { m.Digest.Entries = digest.Entries[1:] }),
		sample(message.Push, func(m *message.Message) { m.Batches = batches }),
		sample(message.Repair, func(m *message.Message) {
			m.Repair = &message.RepairStep{Phase: message.RepairUpdates, Space: "carts",
				Hashes:  []message.ReplicaHash{{Replica: b, Through: 12, Floor: 1, Hash: message.Hash{Hi: 9, Lo: 9}}},
				Range:   message.Range{Replica: a, From: 3, Through: 9},
				Dots:    []message.RepairDot{{Version: 4, Content: 1 << 60}, {Version: 6, Content: 3}},
				Updates: []*model.Update{update(a, 4), update(b, 6), rich}}
		}),
		sample(message.Live, func(m *message.Message) {
			m.To, m.Credit = 0, 0
			m.Digest.Entries, m.Batches = digest.Entries[:1], batches[:1]
		}),
		sample(message.Receipt, func(m *message.Message) { m.Digest.Entries = digest.Entries[:1] }),
		sample(message.Repair, func(m *message.Message) {
			m.Format = message.FormatRanges
			m.Repair = &message.RepairStep{Phase: message.RepairHashes, Space: "carts",
				Hashes: []message.ReplicaHash{{Replica: b, From: 3, Through: 12, Floor: 1, Hash: message.Hash{Hi: 9, Lo: 9}}}}
		}),
		sample(message.Pull, func(m *message.Message) {
			m.Format, m.Digest.Entries = message.FormatClocks, digest.Entries[1:]
			m.Clock, m.Time = clock.TimestampOf(m.HLC.Time().Add(time.Hour)), clock.TimestampOf(m.HLC.Time())
		}),
		sample(message.Ask, func(m *message.Message) { m.Format, m.Note = message.FormatNotes, []byte("why?") }),
		sample(message.Ack, func(m *message.Message) {
			m.Format, m.Digest = message.FormatSketch, digest
			m.Digest.Sketch = &message.Sketch{Sum: message.Hash{Hi: 1, Lo: 2}, Cells: []byte("cells"), Unknown: []uint64{3, 1 << 60}, Unread: true}
		}),
		sample(message.Push, func(m *message.Message) {
			proved := update(b, 6)
			proved.SetValue([]byte("valueproof"), 5)
			m.Format, m.Batches = message.FormatProofs, []message.Batch{{Replica: b, From: 5, Through: 7, Updates: []*model.Update{proved, update(b, 7)}}}
		}),
		sample(message.Fin, func(m *message.Message) {
			m.Format, m.SeatSum, m.Seats = message.FormatJoin, 5, []message.Seat{{Node: "c", Turn: 2, Failed: 6, Pinned: 7}}
			m.Reports = []message.Report{{Member: b, HLC: 3, Seats: 9}}
			m.Starting, m.Incomplete, m.Leaving = true, true, true
			m.Retired = []message.Retirement{{Node: "d", Gone: 4, Final: 1, Retracted: true}}
		}),
	}
}

// Every byte of every sample is replaced by codes of all types.
func TestMutations(t *testing.T) {
	t.Parallel()
	c := New("test")
	for _, m := range samples() {
		t.Run(m.Kind.String(), func(t *testing.T) {
			t.Parallel()
			good := c.Encode(m)
			if checkDecode(t, c, good) == nil {
				t.Fatal("the sample does not decode")
			}
			b := bytes.Clone(good)
			for i := range good {
				for _, v := range []byte{0, 6, 0x7f, 0x80, 0x93, 0xa3, 0xc0, 0xc6, 0xcf, 0xdd, 0xff} {
					b[i] = v
					checkDecode(t, c, b)
				}
				b[i] = good[i]
			}
		})
	}
}

// What Encode writes as it is, Decode refuses where it breaks the protocol.
func TestInvalidMessages(t *testing.T) {
	t.Parallel()
	c := New("test")
	long := strings.Repeat("x", message.MaxName+1)
	update := func(r clock.Replica, v clock.Version) *model.Update {
		return &model.Update{Dot: clock.Dot{Replica: r, Version: v}}
	}
	for name, spoil := range map[string]func(m *message.Message){
		"kind 0":           func(m *message.Message) { m.Kind = 0 },
		"kind 11":          func(m *message.Message) { m.Kind = 11 },
		"long sender":      func(m *message.Message) { m.From.Node = long },
		"long node":        func(m *message.Message) { m.Exceptions = []clock.Entry{{Replica: clock.Replica{Node: long}}} },
		"long space":       func(m *message.Message) { m.Repair.Space = long },
		"NaN rate":         func(m *message.Message) { m.Rates.Desired = math.NaN() },
		"infinite rate":    func(m *message.Message) { m.Rates.Maximum = math.Inf(1) },
		"negative rate":    func(m *message.Message) { m.Rates.Capacity = -1 },
		"part":             func(m *message.Message) { m.Digest.Part = 1 },
		"part of parts":    func(m *message.Message) { m.Digest.Part, m.Digest.Parts = 3, 3 },
		"digest order":     func(m *message.Message) { m.Digest.Entries = make([]message.DigestEntry, 2) },
		"no repair":        func(m *message.Message) { m.Repair = nil },
		"repair in a push": func(m *message.Message) { m.Kind = message.Push },
		"phase 0":          func(m *message.Message) { m.Repair.Phase = 0 },
		"phase 6":          func(m *message.Message) { m.Repair.Phase = 6 },
		"dot 0":            func(m *message.Message) { m.Repair.Dots = make([]message.RepairDot, 1) },
		"dot order":        func(m *message.Message) { m.Repair.Dots = []message.RepairDot{{Version: 3}, {Version: 3}} },
		"update 0":         func(m *message.Message) { m.Repair.Updates = []*model.Update{update(m.From, 0)} },
		"update order": func(m *message.Message) {
			m.Repair.Updates = []*model.Update{update(m.From, 2), update(m.From, 1)}
		},
		"run order": func(m *message.Message) {
			m.Repair.Updates = []*model.Update{update(clock.Replica{Node: "b"}, 1), update(clock.Replica{Node: "a"}, 1)}
		},
		"overflow": func(m *message.Message) {
			m.Batches = []message.Batch{{From: math.MaxUint64, Through: math.MaxUint64}}
			m.Repair.Updates = []*model.Update{update(m.From, math.MaxUint64), update(m.From, math.MaxUint64)}
		},
	} {
		m := &message.Message{Kind: message.Repair, Repair: &message.RepairStep{Phase: message.RepairAsk}}
		if _, err := c.Decode(c.Encode(m)); err != nil {
			t.Fatalf("the message is refused before %s: %v", name, err)
		}
		spoil(m)
		if got, err := c.Decode(c.Encode(m)); !errors.Is(err, ErrMalformed) {
			t.Errorf("%s: decoded to %+v, %v", name, got, err)
		}
	}
}
