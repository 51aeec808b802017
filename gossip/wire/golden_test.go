package wire

import (
	"encoding/hex"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// These bytes must never change. A new encoding needs a new [message.Format], which is sent only to
// the nodes that support it.
func TestGolden(t *testing.T) {
	t.Parallel()
	base := map[message.Kind]string{
		message.Syn: "dc001405a47465737401a161cd03e8cd02bc4dcf019b76daabe80000ce00100000ce0001000094cb4024000000000000" +
			"cb4034800000000000cb40590000000000000796c301020596010c00a162ffce0001117091019202ce0001388000c390" +
			"c0c0c090",
		message.Ack: "dc001405a47465737402a161cd03e8cd02bc4dcf019b76daabe80000ce00100000ce00010000c0c0903fc29800a56361" +
			"727473c41000000000000000010000000000000002c000a873657474696e6773c4100000000000000000000000000000" +
			"0000a36d61709a0900a162ff03cf019b76daa800000005c41000000000000000030000000000000000c4100000000000" +
			"0000000000000000000004c39805a17a07089206090592020403c090",
		message.Fin: "dc001405a47465737403a161cd03e8cd02bc4dcf019b76daabe80000ce00100000ce00010000c096c200000092010c90" +
			"9000c290c0c0c092dc001d00a162ff05ce0000000702c303ce0001f4060600a56361727473c4036b6579c40576616c75" +
			"65cd01fc0200a873657474696e6773cc83cdea6009940104020896020700a163d1fc18cd012cc4036b6579c40576616c" +
			"7565cc8401c4036b6579c40576616c7565960105ce0000000100c200",
		message.Pull: "dc001405a47465737404a161cd03e8cd02bc4dcf019b76daabe80000ce00100000ce00010000c096c20000009400a162" +
			"ffce0001117091009000c290c0c0c090",
		message.Push: "dc001405a47465737405a161cd03e8cd02bc4dcf019b76daabe80000ce00100000ce00010000c0c09000c290c0c0c092" +
			"dc001d00a162ff05ce0000000702c303ce0001f4060600a56361727473c4036b6579c40576616c7565cd01fc0200a873" +
			"657474696e6773cc83cdea6009940104020896020700a163d1fc18cd012cc4036b6579c40576616c7565cc8401c4036b" +
			"6579c40576616c7565960105ce0000000100c200",
		message.Repair: "dc001405a47465737406a161cd03e8cd02bc4dcf019b76daabe80000ce00100000ce00010000c0c09000c290c0c09705" +
			"00a563617274739600a162ff0c01c41000000000000000090000000000000009930103099403cf100000000000000001" +
			"0392dc00070101ce0001f40a0403c4036b6579c40576616c7565dc00120202ce0001f40a0605c4036b6579c40576616c" +
			"7565cd01fc0200a873657474696e6773cc83cdea6009940104020896020700a163d1fc18cd012cc4036b6579c4057661" +
			"6c756590",
		message.Live: "dc001405a47465737407a161cd03e8d1fc184dcf019b76daabe80000ce0010000000c096c200000092010c909000c290" +
			"c0c0c091dc001d00a162ff05ce0000000702c303ce0001f4060600a56361727473c4036b6579c40576616c7565cd01fc" +
			"0200a873657474696e6773cc83cdea6009940104020896020700a163d1fc18cd012cc4036b6579c40576616c7565cc84" +
			"01c4036b6579c40576616c7565",
		message.Receipt: "dc001405a47465737408a161cd03e8cd02bc4dcf019b76daabe80000ce00100000ce00010000c096c200000092010c90" +
			"9000c290c0c0c090",
	}
	later := map[message.Format]string{
		message.FormatRanges: "dc001406a47465737406a161cd03e8cd02bc4dcf019b76daabe80000ce00100000ce00010000c0c09000c290c0c0970100a5" +
			"63617274739700a162ff030c01c41000000000000000090000000000000009c0909090",
		message.FormatClocks: "dc001407a47465737404a161cd03e8cd02bc4d93cf019b76daabe80000ce0036ee8000ce00100000ce00010000c096c200000094" +
			"00a162ffce0001117091009000c290c0c0c090",
		message.FormatNotes: "dc001408a4746573740ba161cd03e8cd02bc4d93cf019b76daabe80000d3fffffe6489255418d3fffffe6489255418ce00100000ce00" +
			"010000c0c09000c290c0c0c4047768793f90",
		message.FormatSketch: "dc001409a47465737402a161cd03e8cd02bc4d93cf019b76daabe80000d3fffffe6489255418d3fffffe6489255418ce00100000ce0001" +
			"0000c097c301020596010c00a162ffce00011170910194c41000000000000000010000000000000002c40563656c6c739203cf10000000" +
			"00000000c39000c290c0c0c090",
		message.FormatProofs: "dc00140aa47465737405a161cd03e8cd02bc4d93cf019b76daabe80000d3fffffe6489255418d3fffffe6489255418ce00100000ce00" +
			"010000c0c09000c290c0c0c091dc001200a162ff05ce0000000200c202ce0001f4160600a56361727473cd0500c4036b6579c40a76616c75" +
			"6570726f6f66cc80c4036b6579c40576616c7565",
		message.FormatJoin: "dc00150ba47465737403a161cd03e8cd02bc4d93cf019b76daabe80000d3fffffe6489255418d3fffffe6489255418ce00100000ce00" +
			"010000c0c090cd01c0c2909b0000a162ff000300c41000000000000000000000000000000000c41000000000000000000000000000000000c209" +
			"9900a164040190009000c39505a163020607c090",
		message.FormatPrefixes: "dc00150ca47465737405a161cd03e8cd02bc4d93cf019b76daabe80000d3fffffe6489255418d3fffffe6489255418" +
			"ce00100000ce00010000c0c09000c290c0c0c0c091dc001200a162ff05ce0000000200c202ce0001f4060600a56361727473c4212f612f6c" +
			"6f6e672f706174682f746861742f6c656164732f746f2f612f6c656166c40576616c7565cc90cd05009203c40a746f2f616e6f74686572c4" +
			"0a76616c756570726f6f66",
		message.FormatPrunings: "dc00150da47465737402a161cd03e8cd02bc4d93cf019b76daabe80000d3fffffe6489255418d3fffffe6489255418" +
			"ce00100000ce00010000c0c090cd0600c290c09a00a16400009104009000c296040302050701c0c090",
		message.FormatPages: "dc00150ea47465737404a161cd03e8cd02bc4d93cf019b76daabe80000d3fffffe6489255418d3fffffe6489255418" +
			"ce00100000ce00010000c0c09000c290c0c0c09501a164c3070090",
		message.FormatSummaries: "dc00150fa47465737404a161cd03e8cd02bc4d93cf019b76daabe80000d3fffffe6489255418d3fffffe6489255418" +
			"ce00100000ce00010000c0c09000c290c0c0c09501a164c3070090",
	}
	const withCheckpoint = "dc00150ea47465737402a161cd03e8cd02bc4d93cf019b76daabe80000d3fffffe6489255418d3fffffe6489255418ce" +
		"00100000ce00010000c0c09000c290c0c0c096010400a162ff0090"
	const withDoubts = "dc00160ea47465737402a161cd03e8cd02bc4d93cf019b76daabe80000d3fffffe6489255418d3fffffe6489255418ce" +
		"00100000ce00010000c0c09000c290c0c0c0909492010901020990"
	const withStranded = "dc00150fa47465737402a161cd03e8cd02bc4d93cf019b76daabe80000d3fffffe6489255418d3fffffe6489255418ce" +
		"00100000ce00010000c0c090ce001f4040c290c0c0c09090"
	c := New("test")
	for _, m := range samples() {
		want := later[m.Format]
		if m.Format == message.FormatBase {
			want = base[m.Kind]
		}
		if m.Checkpoint != nil {
			want = withCheckpoint
		}
		if m.Stranded > 0 {
			want = withStranded
		}
		if m.Doubts != nil {
			want = withDoubts
		}
		if got := hex.EncodeToString(c.Encode(m)); got != want {
			t.Errorf("%v of format %d: encoded to\n%s, want\n%s", m.Kind, m.Format, got, want)
		}
	}
}

// samples returns messages that together use every format and every field.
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
		sample(message.Push, func(m *message.Message) {
			first, second := update(b, 6), update(b, 7)
			first.Key, second.Key = []byte("/a/long/path/that/leads/to/a/leaf"), []byte("/a/long/path/that/leads/to/another")
			second.SetValue([]byte("valueproof"), 5)
			m.Format, m.Batches = message.FormatPrefixes, []message.Batch{{Replica: b, From: 5, Through: 7, Updates: []*model.Update{first, second}}}
		}),
		sample(message.Ack, func(m *message.Message) {
			m.Format, m.Clean, m.Stale = message.FormatPrunings, true, true
			m.Retired = []message.Retirement{{
				Node: "d", Vanished: []uint64{4}, Prunings: []message.Pruning{{Epoch: 4, Version: 3, Turn: 2}, {Epoch: 9, Version: 7, Turn: 1}},
			}}
		}),
		sample(message.Pull, func(m *message.Message) {
			m.Format = message.FormatPages
			m.Page = &message.Page{Table: message.SeatTable, After: "d", Buckets: []uint64{7, 0}, More: true}
		}),
		sample(message.Ack, func(m *message.Message) {
			m.Format = message.FormatPages
			m.Checkpoint = []clock.Entry{entry(a, 4), entry(b, 0)}
		}),
		sample(message.Ack, func(m *message.Message) {
			m.Format = message.FormatPages
			m.Doubts = &message.Doubts{Ranges: []message.Range{{Replica: a, From: 2, Through: 9}}, Awaited: []clock.Entry{entry(a, 9)}}
		}),
		sample(message.Ack, func(m *message.Message) {
			m.Format = message.FormatSummaries
			m.Starting = true
			m.Stranded = time.Second
		}),
		sample(message.Pull, func(m *message.Message) {
			m.Format = message.FormatSummaries
			m.Page = &message.Page{Table: message.SeatTable, After: "d", Buckets: []uint64{7, 0}, More: true}
		}),
	}
}
