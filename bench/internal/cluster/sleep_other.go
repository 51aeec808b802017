//go:build !linux

package cluster

import (
	"time"
)

// preciseSleep sleeps, with the precision of the system's timers.
func preciseSleep(d time.Duration) { time.Sleep(d) }
