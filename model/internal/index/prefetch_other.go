//go:build !(amd64 || arm64) || !gc

package index

// prefetch loads the first of two groups. The compiler does not remove an atomic load.
func prefetch(a, _ *group) { a.overflow.Load() }
