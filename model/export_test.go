package model

// BufferCap returns the number of entries that a Map's watcher has allocated.
func BufferCap(w Watcher) int {
	m := w.(*mapWatcher)
	n := cap(m.page)
	for _, p := range []*linked[Change]{m.pending.first, m.taken} {
		for ; p != nil; p = p.next {
			n++
		}
	}
	return n
}
