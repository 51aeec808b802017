package sequence

import "iter"

// Run is an immutable group of consecutive elements that share a path.
type Run[D any] struct {
	Path string
	Data D // the elements
}

// Span is the elements [From, To) of a run.
type Span[D any] struct {
	Run      *Run[D]
	From, To int
}

// Len returns the number of elements in s.
func (s Span[D]) Len() int { return s.To - s.From }

// begin returns the boundary before s.
func (s Span[D]) begin() boundary { return boundary{pos: Position{s.Run.Path, s.From}} }

// end returns the boundary after s.
func (s Span[D]) end() boundary { return boundary{Position{s.Run.Path, s.To - 1}, true} }

// at returns the offset of the first element of s after c, or s.To if there is none.
func (s Span[D]) at(c boundary) int { return min(max(c.firstAfter(s.Run.Path), s.From), s.To) }

// List is an ordered list of spans, with cheap copy-on-write snapshots. The zero value is empty.
type List[D any] struct {
	root       *node[D]
	generation uint32
	seed       uint32
}

// Freeze must be called after l is copied and before it is next changed. The copy is then
// unaffected by changes to l, and may be read concurrently with them.
func (l *List[D]) Freeze() { l.generation++ }

// Insert adds the elements of s, which must not be in the list yet. If two runs have the same path,
// one's elements must be a prefix of the other's.
func (l *List[D]) Insert(s Span[D]) {
	t := l.mutator()
	before, rest := t.split(l.root, s.begin())
	for s.From < s.To {
		part := s
		if rest != nil {
			part.To = s.at(rest.first().begin())
		}
		if longer := t.extend(before, part); longer != nil {
			before = longer
		} else {
			before = t.merge(before, t.node(part, l.nextPriority(), nil, nil))
		}
		if s.From = part.To; s.From < s.To { // other runs lie between the elements of s
			var between *node[D]
			between, rest = t.split(rest, s.begin())
			before = t.merge(before, between)
		}
	}
	l.root = t.merge(before, rest)
}

// Remove removes the elements of s, which must all be in the list.
func (l *List[D]) Remove(s Span[D]) {
	t := l.mutator()
	for s.From < s.To {
		before, rest := t.split(l.root, s.begin())
		k := min(rest.first().Len(), s.Len())
		l.root = t.merge(before, t.withoutFirst(rest, k))
		s.From += k
	}
}

// mutator returns a mutator that modifies only nodes that no copy of l shares.
func (l *List[D]) mutator() mutator[D] { return mutator[D]{l.generation + 1} }

// nextPriority returns a pseudorandom treap priority (xorshift).
func (l *List[D]) nextPriority() uint32 {
	if l.seed == 0 {
		l.seed = 2463534242
	}
	l.seed ^= l.seed << 13
	l.seed ^= l.seed >> 17
	l.seed ^= l.seed << 5
	return l.seed
}

// Identical reports whether one list is a copy of the other and neither has changed since.
func (l List[D]) Identical(o List[D]) bool { return l.root == o.root }

// Len returns the number of elements.
func (l List[D]) Len() int { return l.root.len() }

// At returns the span that starts with the element at index. It panics if index is out of range.
func (l List[D]) At(index int) Span[D] {
	for s := range l.From(index) {
		return s
	}
	panic("sequence: index out of range")
}

// Position returns the position of the element at index, or the zero Position if index is out of
// range.
func (l List[D]) Position(index int) Position {
	if index < 0 || index >= l.Len() {
		return Position{}
	}
	s := l.At(index)
	return Position{s.Run.Path, s.From}
}

// CountThrough returns the number of elements at or before p, which need not be in the list.
func (l List[D]) CountThrough(p Position) int {
	if p == (Position{}) {
		return 0
	}
	c, count := boundary{p, true}, 0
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

// From iterates over the spans, starting with the element at index.
func (l List[D]) From(index int) iter.Seq[Span[D]] {
	return func(yield func(Span[D]) bool) { l.root.walk(index, yield) }
}
