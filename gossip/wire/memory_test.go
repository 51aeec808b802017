package wire

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"runtime"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// allocated returns the bytes that f allocates.
func allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// Allocation stays within MaxGrowth for the inputs that expand the most, and for arrays that claim
// more elements than they have.
func TestMemoryIsBounded(t *testing.T) {
	c := New("test")
	check := func(name string, b []byte, wantErr bool) {
		const runs = 4 // average out allocations by the runtime
		var err error
		used := allocated(func() {
			for range runs {
				_, err = c.Decode(b)
			}
		}) / runs
		t.Logf("%-22s %8d bytes in, %10d allocated: factor %.1f", name, len(b), used, float64(used)/float64(len(b)))
		if (err != nil) != wantErr {
			t.Errorf("%s: Decode = %v, want an error: %t", name, err, wantErr)
		}
		if used > uint64(MaxGrowth*len(b)+1<<10) {
			t.Errorf("%s: decoding %d bytes allocated %d, want at most %d", name, len(b), used, MaxGrowth*len(b)+1<<10)
		}
	}
	const n = 2_400
	claim := binary.BigEndian.AppendUint32([]byte{codeArray32}, n)
	check("updates", pushWithField(messageFields-1, func(w *writer) { bareUpdates(w, n) }), false)
	check("updates with context", pushWithField(messageFields-1, func(w *writer) { contextUpdates(w, n) }), false)
	for _, size := range []int{64, 300, 5000, 40_000} {
		check(fmt.Sprint("keys of ", size, " bytes"), c.Encode(mostExpanding(n, size)), false)
	}
	check("batches", pushWithField(messageFields-1, func(w *writer) { bareBatches(w, n) }), false)
	check("known exceptions", pushWithField(12, func(w *writer) { knownEntries(w, n) }), false)
	check("new exceptions", pushWithField(12, func(w *writer) { newEntries(w, 20_000, func(int) string { return "" }) }), false)
	check("digest", pushWithField(11, func(w *writer) {
		l := w.begin(6)
		w.bool(true)
		w.uint(0)
		w.uint(0)
		w.uint(0)
		newEntries(w, n, func(i int) string { return string([]byte{byte(i >> 16), byte(i >> 8), byte(i)}) })
		w.end(w.begin(0))
		w.sketch(nil)
		w.end(l)
	}), false)
	check("array of 4 G", pushWithField(messageFields-1, func(w *writer) { w.b = append(w.b, codeArray32, 255, 255, 255, 255) }), true)
	check("array as long as the input", pushWithField(12, func(w *writer) {
		w.b = append(w.b, claim...)
		w.b = append(w.b, make([]byte, n)...)
	}), true)
	check("65,535 updates", pushWithField(messageFields-1, func(w *writer) {
		w.b = append(append(w.b, codeFixArray|1), claim...)
		w.b = append(w.b, 1, 0, codeUint16, 0xff, 0xff, 0, codeFalse, codeUint16, 0xff, 0xff)
		w.b = append(w.b, bytes.Repeat([]byte{1}, n)...)
	}), true)
}

// mostExpanding returns a message of n updates that spends all of its allowance for omitted prefixes on
// keys of the given size. They follow empty updates, which are the cheapest way to earn it.
func mostExpanding(n, size int) *message.Message {
	keys := make([][]byte, n)
	for i := n - min(n/2, n*keyGrowth*minUpdate/size); i < n; i++ {
		keys[i] = make([]byte, size)
	}
	return withKeys(keys...)
}

// pushWithField returns an encoded PUSH for the cluster "test". f writes the field with the given
// index, and all other fields are empty.
func pushWithField(field int, f func(w *writer)) []byte {
	var w writer
	l := w.begin(messageFields)
	for i := range messageFields {
		switch {
		case i == field:
			f(&w)
		case i == 0:
			w.uint(Version)
		case i == 1:
			w.str("test")
		case i == 2:
			w.uint(uint64(message.Push))
		case i == 3:
			w.str("a")
		case i == 7:
			w.times(new(message.Message))
		case i < 10, i == 13:
			w.uint(0)
		case i < 12, i >= 16 && i <= 19:
			w.null()
		case i == 14:
			w.bool(false)
		default:
			w.end(w.begin(0))
		}
	}
	w.end(l)
	return w.b
}

func bareUpdates(w *writer, n int) {
	b := message.Batch{Replica: clock.Replica{Node: "b"}, Through: clock.Version(n)}
	for v := range b.Through {
		b.Updates = append(b.Updates, &model.Update{Replica: b.Replica, Version: v + 1})
	}
	l := w.begin(1)
	w.batch(&b)
	w.end(l)
}

func contextUpdates(w *writer, n int) {
	l := w.begin(1)
	bl := w.begin(batchElements(n))
	for _, v := range []int{1, 0, n, 0} { // replica, From, span, Floor
		w.uint(uint64(v))
	}
	w.bool(false)
	w.uint(uint64(n))
	for range n {
		w.uint(flagRefs)
		for range 2 { // context, dependencies
			rl := w.begin(2)
			w.uint(1)
			w.uint(1)
			w.end(rl)
		}
		w.bin(nil)
		w.bin(nil)
	}
	w.end(bl)
	w.end(l)
}

func bareBatches(w *writer, n int) {
	l := w.begin(n)
	for range n {
		bl := w.begin(6)
		for range 4 {
			w.uint(1)
		}
		w.bool(false)
		w.uint(0)
		w.end(bl)
	}
	w.end(l)
}

func knownEntries(w *writer, n int) {
	l := w.begin(2 * n)
	for range 2 * n {
		w.uint(1)
	}
	w.end(l)
}

func newEntries(w *writer, n int, name func(int) string) {
	l := w.begin(pairFields * n)
	for i := range n {
		w.uint(0)
		w.str(name(i))
		w.uint(1)
		w.uint(0)
	}
	w.end(l)
}

// fillers returns a function for each kind of item that a message can have many of. The function
// adds n such items to a message.
func fillers() map[string]func(m *message.Message, n int) {
	replica := func(i int) clock.Replica { return clock.Replica{Node: fmt.Sprintf("n%06d", i), Epoch: 1} }
	batch := func(n int, change func(i int, u *model.Update)) []message.Batch {
		b := message.Batch{Replica: replica(0), Through: clock.Version(n)}
		for i := range n {
			u := &model.Update{Replica: b.Replica, Version: clock.Version(i + 1), Time: start}
			change(i, u)
			b.Updates = append(b.Updates, u)
		}
		return []message.Batch{b}
	}
	return map[string]func(m *message.Message, n int){
		"updates": func(m *message.Message, n int) { m.Batches = batch(n, func(int, *model.Update) {}) },
		"spaces": func(m *message.Message, n int) {
			m.Batches = batch(n, func(i int, u *model.Update) { u.Space = fmt.Sprint(i) })
		},
		"replicas of a context": func(m *message.Message, n int) {
			var seen []clock.Entry
			for i := range n {
				seen = append(seen, clock.Entry{Replica: replica(i), Version: 1})
			}
			m.Batches = batch(1, func(_ int, u *model.Update) { u.Context = clock.NewVector(seen) })
		},
		"replicas of a digest": func(m *message.Message, n int) {
			for i := range n {
				m.Digest.Entries = append(m.Digest.Entries, message.DigestEntry{Replica: replica(i), Version: 1})
			}
		},
		"batches": func(m *message.Message, n int) {
			for i := range n {
				m.Batches = append(m.Batches, message.Batch{Replica: replica(i), Through: 1})
			}
		},
	}
}

// roundTripper returns a function that measures, encodes, and decodes a message with n items.
func roundTripper(t testing.TB, fill func(m *message.Message, n int), n int) func() {
	c := New("test")
	m := &message.Message{Kind: message.Push, From: clock.Replica{Node: "a", Epoch: 1}}
	fill(m, n)
	return func() {
		if _, err := c.Decode(c.Encode(m)); err != nil {
			t.Fatal(err)
		}
	}
}

// Ten times as many items would allocate a hundred times as much if the cost were quadratic.
// Quadratic work that does not allocate shows only in BenchmarkScaling.
func TestMemoryScalesLinearly(t *testing.T) {
	const maxRatio = 20 // slices and maps grow in steps
	for name, fill := range fillers() {
		few, many := allocated(roundTripper(t, fill, 3_000)), allocated(roundTripper(t, fill, 30_000))
		if many > maxRatio*few {
			t.Errorf("%s: 3,000 items allocate %d bytes and 30,000 allocate %d, want at most %d times as much", name, few, many, maxRatio)
		}
	}
}

// BenchmarkScaling reports the time per item, which should not depend on the number of items in the
// message.
func BenchmarkScaling(b *testing.B) {
	for name, fill := range fillers() {
		for _, n := range []int{3_000, 30_000} {
			b.Run(fmt.Sprint(name, "/", n), func(b *testing.B) {
				run := roundTripper(b, fill, n)
				for b.Loop() {
					run()
				}
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/item")
			})
		}
	}
}
