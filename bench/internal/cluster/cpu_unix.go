//go:build unix

package cluster

import (
	"math"
	"syscall"
)

// CPUSeconds returns the CPU time that this process has used, or NaN if it is not available.
func CPUSeconds() float64 {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return math.NaN()
	}
	return float64(u.Utime.Nano()+u.Stime.Nano()) / 1e9
}
