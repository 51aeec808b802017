package testutil

import "runtime"

// Allocated returns the number of bytes that are allocated while f runs, including garbage. It
// counts the whole process, so call it in [Subprocess].
func Allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}
