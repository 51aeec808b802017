package model

// BufferCap returns the number of entries that a Map's watcher has allocated.
func BufferCap(w Watcher) int {
	m := w.(*mapWatcher)
	return cap(m.page) + int(m.pending.size+m.taken.size)
}
