package sequence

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
	n.left, n.right, n.run, n.from, n.last = left, right, s.Run, uint8(s.From), uint8(s.To-1)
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
		if before, rest = t.split(n.left, c); before == nil {
			return nil, n
		}
		return before, t.update(n, s, rest, n.right)
	case s.To:
		if before, rest = t.split(n.right, c); rest == nil {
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
	if s.From += k; s.From == s.To {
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
