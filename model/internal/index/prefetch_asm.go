//go:build (amd64 || arm64) && gc

package index

// prefetch starts loading two groups. Unlike a load, it does not wait for the memory.
//
//go:noescape
func prefetch(a, b *group)
