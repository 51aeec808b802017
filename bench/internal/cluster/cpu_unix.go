//go:build unix

package cluster

import (
	"math"
	"syscall"
)

// CPUSeconds is the processor time that this process has used; NaN where that is
// not known.
func CPUSeconds() float64 {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return math.NaN()
	}
	return float64(u.Utime.Nano()+u.Stime.Nano()) / 1e9
}
