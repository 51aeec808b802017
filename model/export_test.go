package model

// BufferCap returns the total capacity of the buffers of a Map's watcher.
func BufferCap(w Watcher) int {
	m := w.(*mapWatcher)
	return cap(m.pending) + cap(m.taken) + cap(m.page)
}
