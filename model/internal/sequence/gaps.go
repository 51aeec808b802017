package sequence

// Gaps remembers the last removed position in each gap between the elements of a [List]. An insert
// that goes after that position comes after every element that was removed from its gap. Gaps holds at
// most one position for each element of the list, plus one. The zero value is empty.
type Gaps struct {
	last List[struct{}] // each span is one position
}

// NoteRemoved records in g that the elements of s are not in l. It must be called for all elements
// that leave l, because their gaps merge.
func NoteRemoved[D any](g *Gaps, l List[D], s Span[D]) {
	for s.From < s.To { // other runs may lie between the elements of s
		p := Position{s.Run.Path, s.To - 1}
		at := l.CountThrough(p)
		after := l.Position(at - 1)
		g.add(p, after, l.Position(at))
		if at == 0 {
			return
		}
		s.To = min(s.at(boundary{after, true}), s.To-1)
	}
}

// add adds p to the gap between two neighbors, and keeps only the last position in that gap.
func (g *Gaps) add(p, after, before Position) {
	from, to := g.last.CountThrough(after), g.countBefore(before)
	isLast := from >= to || g.last.Position(to-1).less(p)
	if !isLast {
		to--
	}
	for ; from < to; to-- {
		s := g.last.At(from)
		s.To = s.From + 1
		g.last.Remove(s)
	}
	if isLast {
		g.last.Insert(Span[struct{}]{&Run[struct{}]{Path: p.Path}, p.Element, p.Element + 1})
	}
}

// countBefore returns the number of positions before p. A zero p is the end of the list.
func (g *Gaps) countBefore(p Position) int {
	if p == (Position{}) {
		return g.last.Len()
	}
	return g.last.countBefore(boundary{pos: p})
}

// Last returns the last removed position between two neighbors, or after if there is none.
func (g *Gaps) Last(after, before Position) Position {
	if p := g.last.Position(g.countBefore(before) - 1); p != (Position{}) && p.IsBetween(after, before) {
		return p
	}
	return after
}
