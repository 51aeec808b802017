//go:build unix

package server

import (
	"math"
	"syscall"
)

// maxOpenFiles returns the number of files that the process may have open. The Go runtime has
// already raised the soft limit to the hard limit.
func maxOpenFiles() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return math.MaxInt32
	}
	return int(min(limit.Cur, math.MaxInt32))
}
