package sequence

// Edit replaces Removed elements, starting at index At, with the elements in Added.
type Edit[D any] struct {
	At      int
	Removed int
	Added   []Span[D]
}

// Diff returns the edits that turn old into now when they are applied in order, from front to back.
// Its running time depends mainly on the amount of change, not on the length of the lists. The
// function same reports whether, of two runs with the same path, one's elements are a prefix of the
// other's.
func Diff[D any](old, now List[D], same func(a, b *Run[D]) bool) []Edit[D] {
	d := differ[D]{same: same}
	d.compare(old.root, now.root)
	return d.edits
}

type differ[D any] struct {
	same  func(a, b *Run[D]) bool
	edits []Edit[D]
	at    int // number of elements of the new list processed so far
	end   int // the value of at where the last edit ends
}

// last returns the edit that ends at the current index, and starts one if necessary.
func (d *differ[D]) last() *Edit[D] {
	if len(d.edits) == 0 || d.end != d.at {
		d.edits, d.end = append(d.edits, Edit[D]{At: d.at}), d.at
	}
	return &d.edits[len(d.edits)-1]
}

func (d *differ[D]) remove(n int) {
	if n > 0 {
		d.last().Removed += n
	}
}

func (d *differ[D]) add(s Span[D]) {
	if s.Len() > 0 {
		e := d.last()
		e.Added = append(e.Added, s)
		d.at += s.Len()
		d.end = d.at
	}
}

func (d *differ[D]) compare(old, now *node[D]) {
	switch {
	case old == now:
		d.at += now.len()
		return
	case old == nil:
		now.walk(0, func(s Span[D]) bool { d.add(s); return true })
		return
	case now == nil:
		d.remove(old.count)
		return
	}
	s := old.span()
	var t mutator[D]
	before, rest := t.split(now, s.begin())
	overlap, after := t.split(rest, s.end())
	d.compare(old.left, before)
	overlap.walk(0, func(n Span[D]) bool {
		if n.Run.Path != s.Run.Path || !d.same(s.Run, n.Run) {
			d.add(n)
			return true
		}
		d.remove(n.From - s.From)
		d.at += n.Len()
		s.From = n.To
		return true
	})
	d.remove(s.Len())
	d.compare(old.right, after)
}
