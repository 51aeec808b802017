//go:build unix

package probe

import (
	"syscall"
	"time"
)

// cpuTime returns the CPU time that this process has used, or 0 if it is not available.
func cpuTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
