package tests

import (
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// typist edits a text like a person: it mostly types the next character, sometimes deletes one or
// moves the cursor, and rarely pastes a paragraph.
type typist struct {
	rng    *rand.Rand
	cursor model.Cursor
}

const paragraph = "All nodes show the same text, whatever the order in which they hear of its edits. "

func (p *typist) edit(m *model.Text) error {
	at, text := m.Index("doc", p.cursor), string(rune('a'+p.rng.IntN(26)))
	switch k := p.rng.IntN(1000); {
	case k < 2:
		text = paragraph + paragraph
	case k < 20:
		at = p.rng.IntN(m.Len("doc") + 1)
	case k < 25:
		return m.Remove(ctx, "doc", at, min(p.rng.IntN(60), m.Len("doc")-at))
	case k < 150 && at > 0:
		return m.Remove(ctx, "doc", at-1, 1)
	}
	err := m.Insert(ctx, "doc", at, text)
	p.cursor = m.Cursor("doc", at+len(text))
	return err
}

// historyEdits is the number of edits in BenchmarkTextHistory.
const historyEdits = 100_000

// typingHistory returns the updates of two typists that sync after every 10 edits.
func typingHistory(b *testing.B) []*model.Update {
	var all []*model.Update
	var hosts [2]*testhost.Host
	var typists [2]typist
	for i := range hosts {
		hosts[i] = testhost.Attach(new(model.Text))
		hosts[i].Replica = clock.Replica{Node: string(rune('a' + i)), Epoch: 1_700_000_000_000}
		typists[i].rng = rand.New(rand.NewPCG(uint64(i), 1))
	}
	for range historyEdits / 20 {
		var begin [2]int
		for i, h := range hosts {
			begin[i] = len(h.Log)
			for range 10 {
				if err := typists[i].edit(h.Model.(*model.Text)); err != nil {
					b.Fatal(err)
				}
			}
		}
		written := [2][]*model.Update{hosts[0].Log[begin[0]:], hosts[1].Log[begin[1]:]}
		for i, h := range hosts {
			all = append(all, written[i]...)
			for _, u := range written[1-i] {
				h.Receive(u)
			}
		}
	}
	return all
}

// BenchmarkTextHistory measures the time to apply 100,000 edits, and the memory per character,
// including retained updates.
func BenchmarkTextHistory(b *testing.B) {
	updates := typingHistory(b)
	heap := func() uint64 {
		runtime.GC()
		var s runtime.MemStats
		runtime.ReadMemStats(&s)
		return s.HeapAlloc
	}
	var m *model.Text
	before := heap()
	for b.Loop() {
		m = new(model.Text)
		testhost.Attach(m)
		for _, u := range updates {
			m.Apply(u.Clone())
		}
	}
	b.ReportMetric(b.Elapsed().Seconds()*1000/float64(b.N), "ms/history")
	b.ReportMetric(float64(heap()-before)/float64(m.Len("doc")), "B/char")
	b.ReportMetric(float64(m.Len("doc")), "chars")
	runtime.KeepAlive(updates)
}

// BenchmarkLargeText measures operations on a text of a million characters in 20,000 runs.
func BenchmarkLargeText(b *testing.B) {
	var m model.Text
	testhost.Attach(&m)
	rng := rand.New(rand.NewPCG(1, 1))
	for m.Len("doc") < 1_000_000 {
		if err := m.Insert(ctx, "doc", rng.IntN(m.Len("doc")+1), paragraph[:50]); err != nil {
			b.Fatal(err)
		}
	}
	for _, bb := range []struct {
		name string
		call func(at int) error
	}{
		{"Insert", func(at int) error { return m.Insert(ctx, "doc", at, "x") }},
		{"Remove", func(at int) error { return m.Remove(ctx, "doc", at, 1) }},
		{"Slice", func(at int) error { _ = m.Slice("doc", at, 80); return nil }},
		{"Index", func(at int) error { _ = m.Index("doc", m.Cursor("doc", at)); return nil }},
	} {
		b.Run(bb.name, func(b *testing.B) {
			for b.Loop() {
				if err := bb.call(rng.IntN(m.Len("doc"))); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
