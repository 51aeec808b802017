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
		s.From = part.To
		if s.From < s.To { // other runs lie between the elements of s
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
	return l.countBefore(boundary{p, true})
}

// countBefore returns the number of elements before c.
func (l List[D]) countBefore(c boundary) (count int) {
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

// node holds one span in a treap: a search tree by position that is also a heap by priority.
type node[D any] struct {
	left, right *node[D]
	run         *Run[D]
	count       int // number of elements in the subtree
	priority    uint32
	generation  uint32 // generation of the mutator that created the node
	from, last  uint8
}

func (n *node[D]) len() int {
	if n == nil {
		return 0
	}
	return n.count
}

func (n *node[D]) span() Span[D] { return Span[D]{n.run, int(n.from), int(n.last) + 1} }

// first returns the first span of a nonempty tree.
func (n *node[D]) first() Span[D] {
	for n.left != nil {
		n = n.left
	}
	return n.span()
}

// walk yields the spans of a tree, starting with the element at index. It returns false if yield
// does.
func (n *node[D]) walk(index int, yield func(Span[D]) bool) bool {
	if n == nil || index >= n.count {
		return true
	}
	if !n.left.walk(index, yield) {
		return false
	}
	s := n.span()
	index = max(index-n.left.len(), 0)
	if index < s.Len() && !yield(Span[D]{s.Run, s.From + index, s.To}) {
		return false
	}
	return n.right.walk(max(index-s.Len(), 0), yield)
}

// mutator edits trees. It modifies the nodes of its own generation in place, and copies all others.
// Generation 0 copies every node.
type mutator[D any] struct{ generation uint32 }

func (t mutator[D]) node(s Span[D], priority uint32, left, right *node[D]) *node[D] {
	return &node[D]{left, right, s.Run, left.len() + s.Len() + right.len(), priority, t.generation, uint8(s.From), uint8(s.To - 1)}
}

// update returns n, or a copy of n, with the given span and children.
func (t mutator[D]) update(n *node[D], s Span[D], left, right *node[D]) *node[D] {
	if n.generation != t.generation || t.generation == 0 {
		return t.node(s, n.priority, left, right)
	}
	n.left, n.right = left, right
	n.run = s.Run
	n.from, n.last = uint8(s.From), uint8(s.To-1)
	n.count = left.len() + s.Len() + right.len()
	return n
}

// split returns the trees before and after c. It leaves subtrees that lie on one side unchanged.
func (t mutator[D]) split(n *node[D], c boundary) (before, rest *node[D]) {
	if n == nil {
		return nil, nil
	}
	s := n.span()
	switch at := s.at(c); at {
	case s.From:
		before, rest = t.split(n.left, c)
		if before == nil {
			return nil, n
		}
		return before, t.update(n, s, rest, n.right)
	case s.To:
		before, rest = t.split(n.right, c)
		if rest == nil {
			return n, nil
		}
		return t.update(n, s, n.left, before), rest
	default:
		rest = t.node(Span[D]{s.Run, at, s.To}, n.priority, nil, n.right)
		return t.update(n, Span[D]{s.Run, s.From, at}, n.left, nil), rest
	}
}

// merge concatenates two trees.
func (t mutator[D]) merge(a, b *node[D]) *node[D] {
	switch {
	case a == nil:
		return b
	case b == nil:
		return a
	case a.priority >= b.priority:
		return t.update(a, a.span(), a.left, t.merge(a.right, b))
	}
	return t.update(b, b.span(), t.merge(a, b.left), b.right)
}

// withoutFirst removes the first k elements, which must all be in the first span.
func (t mutator[D]) withoutFirst(n *node[D], k int) *node[D] {
	s := n.span()
	if n.left != nil {
		return t.update(n, s, t.withoutFirst(n.left, k), n.right)
	}
	s.From += k
	if s.From == s.To {
		return n.right
	}
	return t.update(n, s, nil, n.right)
}

// extend appends more to the last span of n. It returns nil unless more directly follows that span
// in the same run.
func (t mutator[D]) extend(n *node[D], more Span[D]) *node[D] {
	if n == nil {
		return nil
	}
	s := n.span()
	if n.right != nil {
		if longer := t.extend(n.right, more); longer != nil {
			return t.update(n, s, n.left, longer)
		}
		return nil
	}
	if s.To != more.From || s.Run.Path != more.Run.Path {
		return nil
	}
	return t.update(n, Span[D]{more.Run, s.From, more.To}, n.left, nil)
}
