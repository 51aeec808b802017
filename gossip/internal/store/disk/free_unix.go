//go:build darwin || freebsd || linux

package disk

import (
	"math"
	"syscall"
)

// freeSpace returns the bytes available in the file system of dir, or math.MaxInt64 if unknown.
func freeSpace(dir string) int64 {
	var s syscall.Statfs_t
	if err := syscall.Statfs(dir, &s); err != nil || s.Blocks == 0 {
		return math.MaxInt64
	}
	return int64(max(0, min(float64(s.Bavail)*blockSize(&s), 1<<62))) // the types vary by system
}
