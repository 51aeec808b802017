package sequence

// A ruler is a run that is never inserted. Its number is 0, which no update has as its version. Its
// offsets divide a gap evenly, so one level of four bytes can be halved eight times. A level that
// belongs to a real run is longer, and can be halved only once or twice.
const rulerNumber = "\x80"

// Bisect returns a slot in the middle of the gap between the same neighbors as s, or s itself if that
// suits later inserts better. Like the result of [Slot.Shorten], the slot need not stay together with
// the author's earlier inserts.
//
// Halving suits inserts that each land between the most recent ones. It does not suit a series of
// inserts in one direction, for which [Between] needs no new levels at all. So Bisect returns s if s
// is short, or if such a series has used up a ruler and s lies at most limit bytes below that.
func (s Slot) Bisect(after, before Position, author Author, limit int) Slot {
	if s.Len() <= limit {
		return s
	}
	middle, ok := s.middleOfGap(after, before)
	if !ok {
		return s
	}
	other := childSlot(middle, parseLevels(middle.Path), right, author)
	isNearEnd := func(path string) bool {
		length := lastRuler(path)
		return length > 0 && (path[length] == 0 || path[length] >= MaxRunLen-2) && s.Len()-length <= limit
	}
	if other.Len() > s.Len() && (isNearEnd(s.prefix) || isNearEnd(middle.Path)) {
		return s
	}
	return other
}

// lastRuler returns the length of the path of the innermost ruler above path, or 0 if there is none.
func lastRuler(path string) (length int) {
	for _, l := range parseLevels(path) {
		if l.end < len(path) && path[l.begin:l.end] == rulerNumber {
			length = l.end
		}
	}
	return length
}

// middleOfGap returns an offset of a ruler whose right side lies midway between two neighbors. Of the
// rulers beside s and beside the neighbors' ancestors, it uses the one with the shortest path.
func (s Slot) middleOfGap(after, before Position) (middle Position, ok bool) {
	try := func(ruler string) {
		from, to := 0, MaxRunLen
		if after != (Position{}) {
			from = boundary{after, true}.firstAfter(ruler)
		}
		if before != (Position{}) {
			to = boundary{pos: before}.firstAfter(ruler)
		}
		to-- // the right side of the last offset may hold the neighbor
		if from < to && (!ok || len(ruler) < len(middle.Path)) {
			middle, ok = Position{ruler, (from + to) / 2}, true
		}
	}
	lefts := parseLevels(after.Path)
	shared := sharedLevels(after.Path, lefts, before.Path)
	tryAncestors := func(path string, levels []level) {
		for i := max(shared-1, 0); i < len(levels) && (!ok || levels[i].begin <= len(middle.Path)+authorSize); i++ {
			try(path[:levels[i].begin] + rulerNumber)
			if i > 0 { // a ruler that has the previous level's author, which takes less space
				try(path[:levels[i-1].end+2] + "\x00" + rulerNumber)
			}
		}
	}
	try(s.prefix + rulerNumber)
	tryAncestors(after.Path, lefts)
	tryAncestors(before.Path, parseLevels(before.Path))
	return middle, ok
}
