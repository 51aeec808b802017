package sequence

import "iter"

// Run is elements that belong to one place. It is not changed.
type Run[D any] struct {
	Place string
	Data  D // what the elements are
}

// Span is the elements of a run from one up to before another.
type Span[D any] struct {
	Run      *Run[D]
	From, To int
}

// Len returns how many elements a span has.
func (s Span[D]) Len() int { return s.To - s.From }

// begin is the point before a span.
func (s Span[D]) begin() cut { return cut{Position: Position{s.Run.Place, s.From}} }

// end is the point after a span.
func (s Span[D]) end() cut { return cut{Position{s.Run.Place, s.To - 1}, true} }

// at returns which is the first element of a span after a cut: To if none is.
func (s Span[D]) at(c cut) int { return min(max(c.in(s.Run.Place), s.From), s.To) }

// List is the elements that are shown, in order. The zero value is empty.
type List[D any] struct {
	root *node[D]
	age  uint32
	seed uint32
}

// Freeze must be called before the first change after the List was copied: the copy stays as it is,
// and may be read meanwhile.
func (l *List[D]) Freeze() { l.age++ }

// Show adds elements that are not shown. Of two runs with one place the elements must be the same, as
// far as both go.
func (l *List[D]) Show(s Span[D]) {
	t := l.tree()
	before, rest := t.split(l.root, s.begin())
	for s.From < s.To {
		part := s
		if rest != nil {
			part.To = s.at(rest.first().begin())
		}
		if longer := t.extend(before, part); longer != nil {
			before = longer
		} else {
			before = t.merge(before, t.node(part, l.nextRank(), nil, nil))
		}
		if s.From = part.To; s.From < s.To { // something hangs on an element in the middle
			var between *node[D]
			between, rest = t.split(rest, s.begin())
			before = t.merge(before, between)
		}
	}
	l.root = t.merge(before, rest)
}

// Hide takes elements away, all of which are shown.
func (l *List[D]) Hide(s Span[D]) {
	t := l.tree()
	for s.From < s.To {
		before, rest := t.split(l.root, s.begin())
		k := min(rest.first().Len(), s.Len())
		l.root = t.merge(before, t.withoutFirst(rest, k))
		s.From += k
	}
}

// tree returns what changes the nodes that no copy of the list has.
func (l *List[D]) tree() tree[D] { return tree[D]{l.age + 1} }

// nextRank returns a number that has nothing to do with places (xorshift).
func (l *List[D]) nextRank() uint32 {
	if l.seed == 0 {
		l.seed = 2463534242
	}
	l.seed ^= l.seed << 13
	l.seed ^= l.seed >> 17
	l.seed ^= l.seed << 5
	return l.seed
}

// Is reports whether a list is a copy of another one, and neither has changed since.
func (l List[D]) Is(o List[D]) bool { return l.root == o.root }

// Len returns how many elements are shown.
func (l List[D]) Len() int { return l.root.len() }

// At returns the span that has the element with an index, from that on; there must be one.
func (l List[D]) At(index int) Span[D] {
	for s := range l.From(index) {
		return s
	}
	panic("sequence: index out of range")
}

// Position returns the position of the element with an index; none if there is no such element.
func (l List[D]) Position(index int) Position {
	if index < 0 || index >= l.Len() {
		return Position{}
	}
	s := l.At(index)
	return Position{s.Run.Place, s.From}
}

// Through returns how many elements there are up to a position, whether it shows one or not.
func (l List[D]) Through(p Position) int {
	if p == (Position{}) {
		return 0
	}
	c, count := cut{p, true}, 0
	for n := l.root; n != nil; {
		s := n.span()
		switch at := s.at(c); at {
		case s.From:
			n = n.left
		case s.To:
			count += n.left.len() + s.Len()
			n = n.right
		default:
			return count + n.left.len() + at - s.From
		}
	}
	return count
}

// From iterates over what is shown from an index on.
func (l List[D]) From(index int) iter.Seq[Span[D]] {
	return func(yield func(Span[D]) bool) { l.root.walk(index, yield) }
}
