package sequence

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// doc is a text under test, with a slice that holds its expected contents.
type doc struct {
	t       *testing.T
	between func(after, before Position, a Author, version uint64) Slot
	list    List[string]
	want    []rune
	version uint64
}

func (d *doc) text() string {
	var b strings.Builder
	for s := range d.list.From(0) {
		b.WriteString(s.Run.Data[s.From:s.To])
	}
	return b.String()
}

// insert inserts text as one run, and returns the run.
func (d *doc) insert(as Author, at int, text string) *Run[string] {
	d.version++
	slot := d.between(d.list.Position(at-1), d.list.Position(at), as, d.version)
	r := &Run[string]{slot.Path(d.version), text}
	if err := Check(r.Path); err != nil {
		d.t.Fatalf("%x: %v", r.Path, err)
	}
	d.list.Insert(Span[string]{r, 0, len(text)})
	d.want = slices.Insert(d.want, at, []rune(text)...)
	return r
}

func (d *doc) remove(at, n int) {
	for n > 0 {
		s := d.list.At(at)
		s.To = min(s.To, s.From+n)
		d.list.Remove(s)
		d.want = slices.Delete(d.want, at, at+s.Len())
		n -= s.Len()
	}
}

func (d *doc) check() {
	d.t.Helper()
	if got := d.text(); got != string(d.want) || d.list.Len() != len(d.want) {
		d.t.Fatalf("got  %q, %d elements\nwant %q", got, d.list.Len(), string(d.want))
	}
}

var authors = []Author{AuthorOf(7 << 40), AuthorOf(1 << 60), AuthorOf(5 << 50), AuthorOf(0)}

// A list behaves like a slice under the same edits, and Diff's edits turn an earlier copy into it.
func TestEdits(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		d := &doc{t: t, between: Between}
		old, was := d.list, ""
		for range 100 {
			if n := len(d.want); n > 0 && rng.IntN(3) == 0 {
				at := rng.IntN(n)
				d.remove(at, 1+rng.IntN(min(n-at, 9)))
			} else {
				text := strings.Repeat(string(rune('a'+rng.IntN(26))), 1+rng.IntN(6))
				d.insert(authors[rng.IntN(len(authors))], rng.IntN(n+1), text)
			}
			d.check()
			if rng.IntN(4) > 0 {
				continue
			}
			got := []rune(was)
			for _, e := range Diff(old, d.list, func(a, b *Run[string]) bool { return a == b }) {
				var added []rune
				for _, s := range e.Added {
					added = append(added, []rune(s.Run.Data[s.From:s.To])...)
				}
				got = slices.Replace(got, e.At, e.At+e.Removed, added...)
			}
			if string(got) != d.text() {
				t.Fatalf("seed %d: %q changed to %q, but Diff's edits produce %q", seed, was, d.text(), string(got))
			}
			old, was = d.list, d.text()
			d.list.Freeze()
		}
	}
}

// A position keeps its meaning after its element is removed.
func TestPositions(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 1))
	d := &doc{t: t, between: Between}
	for range 300 {
		d.insert(authors[rng.IntN(4)], rng.IntN(len(d.want)+1), "abcd"[:1+rng.IntN(4)])
	}
	for i := range d.want {
		if got := d.list.CountThrough(d.list.Position(i)); got != i+1 {
			t.Fatalf("CountThrough = %d for index %d, want the index plus 1", got, i)
		}
	}
	p, before := d.list.Position(200), d.list
	d.list.Freeze()
	d.remove(150, 100)
	if got := d.list.CountThrough(p); got != 150 {
		t.Errorf("CountThrough of a removed element = %d, want 150", got)
	}
	if got := before.CountThrough(p); got != 201 {
		t.Errorf("CountThrough in an earlier copy = %d, want 201", got)
	}
	if got := d.list.CountThrough(Position{}); got != 0 {
		t.Errorf("CountThrough of the zero Position = %d, want 0", got)
	}
	if d.list.Position(-1) != (Position{}) || d.list.Position(len(d.want)) != (Position{}) {
		t.Error("Position of an index out of range is not zero")
	}
}

// The order of the elements does not depend on the order in which runs, or parts of them, are
// added.
func TestAnyOrder(t *testing.T) {
	t.Parallel()
	for seed := range uint64(100) {
		rng := rand.New(rand.NewPCG(seed, 2))
		d := &doc{t: t, between: Between}
		var runs []*Run[string]
		for range 30 {
			runs = append(runs, d.insert(authors[rng.IntN(4)], rng.IntN(len(d.want)+1), "ABCDEFG"[:1+rng.IntN(7)]))
		}
		other := &doc{t: t, between: Between}
		rng.Shuffle(len(runs), func(i, j int) { runs[i], runs[j] = runs[j], runs[i] })
		for _, r := range runs {
			k := rng.IntN(len(r.Data) + 1)
			other.list.Insert(Span[string]{r, k, len(r.Data)})
			other.list.Insert(Span[string]{r, 0, k})
		}
		if got, want := other.text(), d.text(); got != want {
			t.Fatalf("seed %d: got  %q\nwant %q", seed, got, want)
		}
	}
}

// interleaved makes several authors insert concurrently between the same neighbors, with between
// choosing the slots. If an author's passage is split, it returns that passage and the merged text.
func interleaved(t *testing.T, seed uint64, between func(after, before Position, a Author, version uint64) Slot) (passage, text string) {
	rng := rand.New(rand.NewPCG(seed, 3))
	base := &doc{t: t, between: Between}
	for range rng.IntN(12) {
		base.insert(authors[rng.IntN(len(authors))], rng.IntN(len(base.want)+1), ".."[:1+rng.IntN(2)])
	}
	at := rng.IntN(len(base.want) + 1)
	merged := *base
	merged.list.Freeze()
	var passages []string
	for i, a := range authors {
		d := &doc{t: t, between: between, list: base.list, want: slices.Clone(base.want), version: base.version}
		d.list.Freeze()
		n := 0
		for range 1 + rng.IntN(6) {
			text := strings.Repeat(string(rune('a'+i)), 1+rng.IntN(3))
			r := d.insert(a, at+rng.IntN(n+1), text)
			n += len(text)
			merged.list.Insert(Span[string]{r, 0, len(text)})
		}
		passages = append(passages, string(d.want[at:at+n]))
	}
	text = merged.text()
	for _, p := range passages {
		if !strings.Contains(text, p) {
			return p, text
		}
	}
	return "", ""
}

func TestNoInterleaving(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2000) {
		if passage, text := interleaved(t, seed, Between); passage != "" {
			t.Fatalf("seed %d: %q is not in one piece in %q", seed, passage, text)
		}
	}
}

// interleaved catches a faulty strategy that always continues beside the left neighbor if the
// author wrote it. That neighbor may be old, and others may have inserted after it since.
func TestInterleavingIsDetected(t *testing.T) {
	t.Parallel()
	between := func(after, before Position, a Author, version uint64) Slot {
		lefts := parseLevels(after.Path)
		if versionBy(after.Path, lefts, a) == 0 || isDescendant(before, after, right) {
			return Between(after, before, a, version)
		}
		siblings := Slot{prefix: after.Path[:lefts[len(lefts)-1].begin]}
		if (Position{Path: siblings.Path(version)}).IsBetween(after, before) {
			return siblings
		}
		return childSlot(after, lefts, right, a)
	}
	for seed := range uint64(2000) {
		if passage, text := interleaved(t, seed, between); passage != "" {
			t.Logf("seed %d: %q is not in one piece in %q", seed, passage, text)
			return
		}
	}
	t.Error("no interleaving was found, want the faulty strategy to be caught")
}

// Paths stay short under common editing patterns, with any number of authors.
func TestPathsStayShort(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(4, 4))
	const n = 3000
	for _, tt := range []struct {
		name   string
		at     func(i, length int) int
		maxLen int // bytes
	}{
		{"append", func(_, length int) int { return length }, 60},
		{"prepend", func(int, int) int { return 0 }, 60},
		{"after the first ones", func(i, _ int) int { return min(i, 9) }, 80},
		{"before the last ones", func(i, length int) int { return max(length-9, 0) }, 80},
		{"anywhere", func(_, length int) int { return rng.IntN(length + 1) }, 400},
	} {
		for _, numAuthors := range []int{1, 2, 4} {
			d := &doc{t: t, between: Between}
			longest := 0
			for i := range n {
				longest = max(longest, len(d.insert(authors[i%numAuthors], tt.at(i, len(d.want)), "x").Path))
			}
			t.Logf("%s, %d authors: the longest of %d paths has %d bytes", tt.name, numAuthors, n, longest)
			if longest > tt.maxLen {
				t.Errorf("%s, %d authors: a path has %d bytes, want at most %d", tt.name, numAuthors, longest, tt.maxLen)
			}
		}
	}
}

// shortened is Between followed by Shorten.
func shortened(after, before Position, a Author, version uint64) Slot {
	return Between(after, before, a, version).Shorten(after, before, a, version)
}

// A shortened slot lies between the same neighbors, for any number of consecutive updates.
func TestShorten(t *testing.T) {
	t.Parallel()
	shorter := 0
	for seed := range uint64(100) {
		rng := rand.New(rand.NewPCG(seed, 5))
		d := &doc{t: t}
		for range 100 {
			at, author := rng.IntN(len(d.want)+1), authors[rng.IntN(len(authors))]
			after, before, version := d.list.Position(at-1), d.list.Position(at), d.version+1
			long, short := Between(after, before, author, version), shortened(after, before, author, version)
			if short.Len() > long.Len() || !short.fits(after, before, version) || !short.fits(after, before, version+1000) {
				t.Fatalf("seed %d: between %x and %x, slot %x was shortened to %x", seed, after, before, long.prefix, short.prefix)
			}
			if short.Len() < long.Len() {
				shorter++
			}
			if d.between = Between; rng.IntN(3) == 0 {
				d.between = shortened
			}
			d.insert(author, at, strings.Repeat(string(rune('a'+rng.IntN(26))), []int{1, 1, 1, 2, 3, MaxRunLen}[rng.IntN(6)]))
			at = rng.IntN(len(d.want))
			d.remove(at, rng.IntN(len(d.want)-at)/2)
			d.check()
		}
	}
	if shorter == 0 {
		t.Error("no slot was shortened")
	}
}

// A bisected slot lies between the same neighbors, whichever way the other paths were chosen.
func TestBisect(t *testing.T) {
	t.Parallel()
	rulers := 0
	bisected := func(after, before Position, author Author, version uint64) Slot {
		s := shortened(after, before, author, version).Bisect(after, before, author, 8)
		if !s.fits(after, before, version) {
			t.Fatalf("slot %x does not lie between %x and %x", s.prefix, after, before)
		}
		rulers += min(lastRuler(s.prefix), 1)
		return s
	}
	for seed := range uint64(100) {
		rng := rand.New(rand.NewPCG(seed, 6))
		d, at := &doc{t: t}, 0
		for range 150 {
			if at = min(at+rng.IntN(2), len(d.want)); rng.IntN(20) == 0 {
				at = rng.IntN(len(d.want) + 1)
			}
			d.between = []func(Position, Position, Author, uint64) Slot{Between, shortened, bisected, bisected, bisected}[rng.IntN(5)]
			d.insert(authors[rng.IntN(len(authors))], at, strings.Repeat(string(rune('a'+rng.IntN(26))), []int{1, 1, 1, 1, 2, MaxRunLen}[rng.IntN(6)]))
			if from := rng.IntN(len(d.want)); rng.IntN(4) == 0 {
				d.remove(from, rng.IntN(len(d.want)-from))
			}
			d.check()
		}
	}
	if rulers == 0 {
		t.Error("no slot was below a ruler")
	}
}

func TestCheck(t *testing.T) {
	t.Parallel()
	a := string(authors[0][:])
	one := Slot{prefix: a}.Path(1)
	for path, ok := range map[string]bool{
		"": false, a: false, one: true, "\x00\x81": false, one + "\x00": false, one + "\x00\x01": false, one + "\x05\x01\x00\x81": true,
		one + "\x05\x02\x00\x81": false, one + "\x05\x00\x00\xc2\x01": false, one + "\x05\x00\x00\xff": false, one + "\x05\x00" + a[:3]: false,
	} {
		if got := Check(path) == nil; got != ok {
			t.Errorf("Check(%x) = %v, want ok %v", path, Check(path), ok)
		}
	}
}

// Encoded numbers, both positive and negative, sort in numeric order.
func TestNumbers(t *testing.T) {
	t.Parallel()
	numbers := []int64{-1 << 62, -1 << 40, -65536, -65535, -256, -255, -64, -63, -2, -1, 1, 2, 63, 64, 255, 256, 65535, 65536, 1 << 40, 1 << 62}
	for i, n := range numbers[1:] {
		a, b := appendNumber(nil, numbers[i]), appendNumber(nil, n)
		if string(a) >= string(b) || numberSize(b[0]) != len(b) || decodeNumber(string(b)) != uint64(max(n, -n)) {
			t.Errorf("%d encodes as %x and %d as %x, want ascending order and a round trip", numbers[i], a, n, b)
		}
	}
}

func BenchmarkInsert(b *testing.B) {
	for _, n := range []int{1_000, 100_000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			rng := rand.New(rand.NewPCG(1, 1))
			var d doc
			for range n {
				d.version++
				at := rng.IntN(d.list.Len() + 1)
				slot := Between(d.list.Position(at-1), d.list.Position(at), authors[0], d.version)
				d.list.Insert(Span[string]{&Run[string]{slot.Path(d.version), "xy"}, 0, 2})
			}
			for b.Loop() {
				s := d.list.At(rng.IntN(d.list.Len()))
				d.list.Remove(s)
				d.list.Insert(s)
			}
		})
	}
}
