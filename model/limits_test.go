//go:build long || race

package model_test

import (
	"fmt"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
	"math"
	"math/rand/v2"
	"reflect"
	"runtime"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// allocated returns the number of bytes that f allocates, including garbage.
func allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// nested returns nil wrapped in depth arrays.
func nested(depth int) any {
	var v any
	for range depth {
		v = []any{v}
	}
	return v
}

// A value that exceeds a limit is rejected cheaply, with an error that names the limit, and nothing
// is written.
func TestOversizedValuesAreRejected(t *testing.T) {
	endless := map[string]any{}
	endless["self"] = endless
	var huge any = strings.Repeat("x", 64)
	for range 60 {
		huge = []any{huge, huge} // 2^60 strings
	}
	for name, tt := range map[string]struct {
		value      any
		limit      string
		maxAllowed uint64 // bytes allocated
	}{
		"a level too deep":    {nested(101), "deeper than 100", 64 << 10},
		"100,000 levels":      {nested(100_000), "deeper than 100", 64 << 10},
		"cyclic":              {endless, "deeper than 100", 1 << 20},
		"exponentially large": {huge, "more than 16777216 bytes", 128 << 20},
	} {
		var m model.Map[any]
		h := testhost.Attach(&m)
		var err error
		used := allocated(func() { err = m.Set(t.Context(), "k", tt.value) })
		if err == nil || !strings.Contains(err.Error(), tt.limit) || !strings.Contains(err.Error(), `"k"`) {
			t.Errorf("%s: Set = %v, want an error with the key and %q", name, err, tt.limit)
		}
		if used > tt.maxAllowed {
			t.Errorf("%s: Set allocated %d bytes, want at most %d", name, used, tt.maxAllowed)
		}
		if len(h.Log) > 0 {
			t.Errorf("%s: Set wrote an update, want none", name)
		}
	}
	roundTrip[any](t, nested(100))
	roundTrip[any](t, []any{strings.Repeat("x", 100_000), nested(99), strings.Repeat("y", 5_000)})
}

// A received value that exceeds a limit is rejected without allocating the size that it claims.
func TestOversizedRemoteValuesAreUndecodable(t *testing.T) {
	for name, stored := range map[string]string{
		"array of 4 billion":       "\xdd\xff\xff\xff\xff",
		"map of 4 billion":         "\xdf\xff\xff\xff\xff",
		"string of 4 GiB":          "\xdb\xff\xff\xff\xff",
		"a million arrays, nested": strings.Repeat("\x91", 1<<20) + "\xc0",
		"a million maps, nested":   strings.Repeat("\x81\xa0", 1<<20) + "\xc0",
	} {
		var m model.Map[any]
		testhost.Attach(&m).Receive(update("b", 1, 1, "k", stored))
		used := allocated(func() {
			if v, ok := m.Get("k"); ok {
				t.Errorf("%s: Get = %v, want no value", name, v)
			}
		})
		if used > 64<<10 {
			t.Errorf("%s: Get allocated %d bytes, want at most 64 KiB", name, used)
		}
	}
}

func TestNamesAreAnyString(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"", "\x00", "\xff\xfe", "a/b", strings.Repeat("n", 1<<20)} {
		var counters model.Counter
		var sets model.Set[string]
		var registers model.Register[string]
		testhost.Attach(&counters)
		testhost.Attach(&sets)
		testhost.Attach(&registers)
		if err := counters.Add(t.Context(), name, 1); err != nil || counters.Value(name) != 1 {
			t.Errorf("counter %.9q: Add = %v, Value = %d; want nil, 1", name, err, counters.Value(name))
		}
		if err := sets.Add(t.Context(), name, name); err != nil || !sets.Contains(name, name) || sets.Contains(name, name+"x") {
			t.Errorf("set %.9q: Add = %v, want nil and exactly that element", name, err)
		}
		if err := registers.Set(t.Context(), name, name); err != nil {
			t.Errorf("register %.9q: Set = %v, want nil", name, err)
		}
		if v, ok := registers.Get(name); !ok || v != name {
			t.Errorf("register %.9q: Get = %.9q, %v; want the name", name, v, ok)
		}
	}
}

func TestLongestTTL(t *testing.T) {
	t.Parallel()
	var m model.Map[string]
	testhost.Attach(&m)
	must(t, m.SetTTL(t.Context(), "k", "v", math.MaxInt64))
	if v, expires, ok := m.GetWithExpiry("k"); !ok || v != "v" || expires.Year() < 2200 {
		t.Errorf("GetWithExpiry = %q, %v, %v; want v, true, and a year after 2200", v, ok, expires)
	}
}

// checkLinear checks that run(10*n) allocates about ten times as much as run(n). It catches
// quadratic allocation; only the benchmarks catch other quadratic work.
func checkLinear(t *testing.T, n int, run func(n int)) {
	t.Helper()
	const maxAllowed = 20 // buffers grow in steps
	run(n)                // warm up one-time allocations
	few, many := allocated(func() { run(n) }), allocated(func() { run(10 * n) })
	if many > maxAllowed*few {
		t.Errorf("n=%d allocates %d bytes and n=%d allocates %d, want linear growth", n, few, 10*n, many)
	}
}

// benchmarkPerItem reports the time per item for n and 10*n items, which should be equal.
func benchmarkPerItem(b *testing.B, n int, run func(n int)) {
	for _, n := range []int{n, 10 * n} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			for b.Loop() {
				run(n)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*n), "ns/item")
		})
	}
}

func BenchmarkLinearWorkloads(b *testing.B) {
	for name, run := range linearWorkloads(b) {
		b.Run(name, func(b *testing.B) { benchmarkPerItem(b, 2_000, run) })
	}
}

// linearWorkloads returns workloads whose cost should be linear in n.
func linearWorkloads(t testing.TB) map[string]func(n int) {
	ctx := t.Context()
	newLog := func(n int) (*model.Log[string], *testhost.Host) {
		m := new(model.Log[string])
		h := testhost.Attach(m)
		for range n {
			_ = m.Append(ctx, "event")
		}
		return m, h
	}
	again := func(h *testhost.Host, order []int) { // reissues the events with later timestamps
		for i, at := range order {
			u := *h.Log[at]
			u.Version, u.Time = u.Version+clock.Version(len(order)), 1<<62+clock.Timestamp(i)
			h.Apply(&u)
		}
	}
	ascending := func(n int) []int {
		all := make([]int, n)
		for i := range all {
			all[i] = i
		}
		return all
	}
	return map[string]func(n int){
		"map: set, delete": func(n int) {
			var m model.Map[int]
			testhost.Attach(&m)
			for i := range n {
				_ = m.Set(ctx, fmt.Sprint(i), i)
			}
			for i := range n {
				_ = m.Delete(ctx, fmt.Sprint(i))
			}
		},
		"set: add, remove": func(n int) {
			var m model.Set[int]
			testhost.Attach(&m)
			for i := range n {
				_ = m.Add(ctx, "s", i)
			}
			for i := range n {
				_ = m.Remove(ctx, "s", i)
			}
		},
		"set: add in one write, clear": func(n int) {
			var m model.Set[int]
			testhost.Attach(&m)
			_ = m.Add(ctx, "s", ascending(n)...)
			_ = m.Clear(ctx, "s")
		},
		"counter: add to one": func(n int) {
			var m model.Counter
			testhost.Attach(&m)
			for range n {
				_ = m.Add(ctx, "c", 1)
			}
		},
		"counter: add to one with n writers": func(n int) {
			var m model.Counter
			h := testhost.Attach(&m)
			for i := range n {
				h.Apply(update(fmt.Sprintf("n%06d", i), 1, clock.Timestamp(i+1), "c", "\x01\x05\x00"))
			}
			for range n {
				_ = m.Add(ctx, "c", 1)
			}
			if got := m.Value("c"); got != int64(6*n) {
				t.Errorf("the counter is %d, want %d", got, 6*n)
			}
		},
		"register: set one": func(n int) {
			var m model.Register[int]
			testhost.Attach(&m)
			for i := range n {
				_ = m.Set(ctx, "r", i)
			}
		},
		"text: type, delete": func(n int) {
			var m model.Text
			testhost.Attach(&m)
			for i := range n {
				_ = m.Insert(ctx, "t", i, "x")
			}
			_ = m.Delete(ctx, "t")
		},
		"list: append, remove the first": func(n int) {
			var m model.List[int]
			testhost.Attach(&m)
			for i := range n {
				_ = m.Append(ctx, "l", i)
			}
			for range n {
				_ = m.Remove(ctx, "l", 0, 1)
			}
		},
		"log: append, truncate": func(n int) {
			m, _ := newLog(n)
			_ = m.Truncate(ctx, n/2)
		},
		"log: discard, oldest first": func(n int) {
			m, h := newLog(n)
			for _, u := range h.Log {
				m.Discard(u)
			}
		},
		"log: discard, from the middle": func(n int) {
			m, h := newLog(n)
			for _, u := range h.Log[n/2:] {
				m.Discard(u)
			}
		},
		"log: events arrive in any order": func(n int) {
			_, from := newLog(n)
			var m model.Log[string]
			for _, i := range rand.New(rand.NewPCG(1, 1)).Perm(n) {
				m.Apply(from.Log[i])
			}
		},
		"log: reissue": func(n int) {
			m, h := newLog(n)
			again(h, ascending(n))
			if m.Len() != n {
				t.Errorf("%d events, want %d", m.Len(), n)
			}
		},
	}
}

// readSiblings returns a function that reads a register with n concurrent values.
func readSiblings(t testing.TB) func(n int) {
	full := map[int]*model.Register[string]{}
	for _, n := range []int{300, 3_000} {
		full[n] = new(model.Register[string])
		h := testhost.Attach(full[n])
		for i := range n {
			h.Apply(update(fmt.Sprint("n", i), 1, clock.Timestamp(i+1), "r", fmt.Sprintf("%09d", i)))
		}
	}
	return func(n int) {
		if got := len(full[n].Values("r")); got != n {
			t.Errorf("%d values, want %d", got, n)
		}
	}
}

func BenchmarkRegisterSiblings(b *testing.B) { benchmarkPerItem(b, 300, readSiblings(b)) }

func TestRegisterManySiblings(t *testing.T) {
	checkLinear(t, 300, readSiblings(t))
	var m model.Register[string]
	h := testhost.Attach(&m)
	for i, v := range []string{"a", "b", "a"} {
		h.Apply(update(fmt.Sprint("n", i), 1, clock.Timestamp(i+1), "r", v))
	}
	var got []string
	for _, s := range m.Values("r") {
		got = append(got, s.Value)
	}
	if !reflect.DeepEqual(got, []string{"a", "b"}) {
		t.Errorf("Values = %q, want [a b]: newest first, without duplicates", got)
	}
}
