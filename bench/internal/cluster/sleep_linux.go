package cluster

import (
	"syscall"
	"time"
)

// preciseSleep can sleep for less than a millisecond, which time.Sleep cannot in an otherwise idle
// process.
func preciseSleep(d time.Duration) {
	t := syscall.NsecToTimespec(int64(d))
	_ = syscall.Nanosleep(&t, nil) // waking early on a signal is harmless
}
