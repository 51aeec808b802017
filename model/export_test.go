//go:build long

// All test files in package model, as opposed to model_test, need the tag long. With any of them, go test
// compiles this package a second time, and with it all of gossip, which the examples import.

package model

// BufferCap returns the number of entries that a Map's watcher has allocated.
func BufferCap(w Watcher) int {
	m := w.(*mapWatcher)
	return cap(m.page) + int(m.pending.size+m.taken.size)
}
