//go:build long || race

package model_test

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
)

// BenchmarkMapGet measures Get on a map of 10,000 keys. BenchmarkGet in package gossip includes the
// overhead of a node.
func BenchmarkMapGet(b *testing.B) {
	b.Run("string", func(b *testing.B) { benchmarkMapGet(b, "value") })
	b.Run("int", func(b *testing.B) { benchmarkMapGet(b, 1_000_000) })
	b.Run("struct", func(b *testing.B) {
		type user struct {
			Name string
			Age  int
		}
		benchmarkMapGet(b, user{"amy", 30})
	})
	b.Run("six fields", func(b *testing.B) {
		type feature struct {
			Name    string
			On      bool
			Percent int
			Owner   string
			Tags    []string
			Changed time.Time
		}
		benchmarkMapGet(b, feature{"new-search", true, 25, "team-search", []string{"eu", "beta"}, time.Unix(1_700_000_000, 5)})
	})
}

func benchmarkMapGet[V any](b *testing.B, value V) {
	var m model.Map[V]
	testhost.Attach(&m)
	keys := make([]string, 10_000)
	for i := range keys {
		keys[i] = fmt.Sprint("key/", i)
		if err := m.Set(ctx, keys[i], value); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if _, ok := m.Get(keys[i%len(keys)]); !ok {
			b.Fatal("a key is missing")
		}
	}
}

// BenchmarkFrom reads 100 keys from the middle of a map.
func BenchmarkFrom(b *testing.B) {
	for _, n := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint("keys=", n), func(b *testing.B) {
			var m model.Map[string]
			testhost.Attach(&m)
			for i := range n {
				_ = m.Set(b.Context(), fmt.Sprintf("k%08d", i), "v")
			}
			for b.Loop() {
				i := 0
				for range m.From("", fmt.Sprintf("k%08d", n/2)) {
					if i++; i == 100 {
						break
					}
				}
			}
		})
	}
}

// BenchmarkApply measures how fast each model applies the updates of 8 nodes that take turns
// writing 1,000 keys.
func BenchmarkApply(b *testing.B) {
	for _, bb := range []struct {
		name  string
		fresh func() model.Handle
		write func(m model.Handle, i int) error
	}{
		{"Map", func() model.Handle { return new(model.Map[[]byte]) }, func(m model.Handle, i int) error {
			return m.(*model.Map[[]byte]).Set(ctx, benchKey(i), binary.BigEndian.AppendUint64(nil, uint64(i)))
		}},
		{"Counter", func() model.Handle { return new(model.Counter) }, func(m model.Handle, i int) error {
			return m.(*model.Counter).Add(ctx, benchKey(i), int64(i%7)-2)
		}},
		{"Set", func() model.Handle { return new(model.Set[string]) }, func(m model.Handle, i int) error {
			if s := m.(*model.Set[string]); i%5 == 0 {
				return s.Remove(ctx, "set", benchKey(i))
			} else {
				return s.Add(ctx, "set", benchKey(i))
			}
		}},
		{"Register", func() model.Handle { return new(model.Register[int]) }, func(m model.Handle, i int) error {
			return m.(*model.Register[int]).Set(ctx, benchKey(i), i)
		}},
		{"Log", func() model.Handle { return new(model.Log[int]) }, func(m model.Handle, i int) error {
			if l := m.(*model.Log[int]); i%5000 == 0 {
				return l.Truncate(ctx, benchKeys)
			} else {
				return l.Append(ctx, i)
			}
		}},
		{"Presence", func() model.Handle { return new(model.Presence[int]) }, func(m model.Handle, i int) error {
			return m.(*model.Presence[int]).Set(ctx, i)
		}},
	} {
		b.Run(bb.name, func(b *testing.B) {
			updates := benchUpdates(b, bb.fresh, bb.write)
			b.ReportAllocs()
			for n := 0; b.Loop(); n++ {
				b.StopTimer()
				m := bb.fresh()
				testhost.Attach(m)
				b.StartTimer()
				for _, u := range updates {
					m.Apply(u)
				}
			}
			b.ReportMetric(float64(b.N*len(updates))/b.Elapsed().Seconds(), "updates/s")
		})
	}
}

const (
	benchNodes = 8
	benchKeys  = 1000
	benchEach  = 25 * benchKeys // updates per node
)

func benchKey(i int) string { return fmt.Sprint("key/", i%benchKeys) }

// benchUpdates returns the updates of nodes that occasionally sync with each other, in the order in
// which another node receives them.
func benchUpdates(b *testing.B, fresh func() model.Handle, write func(m model.Handle, i int) error) []*model.Update {
	b.Helper()
	var hosts [benchNodes]*testhost.Host
	for i := range hosts {
		hosts[i] = testhost.Attach(fresh())
		hosts[i].Replica = clock.Replica{Node: fmt.Sprint("node-", i), Epoch: 1_700_000_000_000}
	}
	var all []*model.Update
	for round := range benchEach / benchKeys {
		for n, h := range hosts {
			begin := len(h.Log)
			for i := range benchKeys {
				if err := write(h.Model.(model.Handle), round*benchKeys+i*(n+1)); err != nil {
					b.Fatal(err)
				}
			}
			fresh := h.Log[begin:len(h.Log):len(h.Log)]
			all = append(all, fresh...)
			if o := hosts[(n+1)%benchNodes]; round%4 == 0 {
				for _, u := range fresh {
					o.Receive(u)
				}
			}
		}
	}
	return all
}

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

// BenchmarkSetContains looks up random elements, which is the worst case for the processor's cache.
func BenchmarkSetContains(b *testing.B) {
	for _, size := range []int{1000, 1_000_000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			var m model.Set[string]
			testhost.Attach(&m)
			elems := make([]string, size)
			for i := range elems {
				elems[i] = fmt.Sprint("user/", i*7919%size)
				_ = m.Add(b.Context(), "set", elems[i])
			}
			for i := 0; b.Loop(); i = (i + 104_729) % size {
				if !m.Contains("set", elems[i]) {
					b.Fatalf("%q is missing", elems[i])
				}
			}
		})
	}
}

func BenchmarkMapEdit(b *testing.B) {
	b.Run("string", func(b *testing.B) { benchmarkEdit(b, [2]string{"even", "odd"}) })
	type route struct {
		Addr   string
		Weight int
	}
	b.Run("struct", func(b *testing.B) { benchmarkEdit(b, [2]route{{"web:80", 1}, {"web:80", 2}}) })
}

// benchmarkEdit measures an edit that changes 100 keys.
func benchmarkEdit[V any](b *testing.B, values [2]V) {
	var m model.Map[V]
	h := testhost.Attach(&m)
	keys := make([]string, 100)
	for i := range keys {
		keys[i] = fmt.Sprint(i)
	}
	for i := 0; b.Loop(); i++ {
		h.Log = h.Log[:0]
		m.Edit(ctx, func(e *model.MapEdit[V]) error {
			for _, key := range keys {
				e.Set(key, values[i%2])
			}
			return nil
		})
	}
}
