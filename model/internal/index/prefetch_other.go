//go:build !(amd64 || arm64) || !gc

package index

import "sync/atomic"

// prefetch loads the first of two groups. The compiler does not remove an atomic load.
func prefetch(a, _ *group) { atomic.LoadUint32(&a.overflow) }
