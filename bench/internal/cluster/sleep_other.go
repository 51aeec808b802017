//go:build !linux

package cluster

import "time"

// preciseSleep falls back to the precision of the system's timers.
func preciseSleep(d time.Duration) { time.Sleep(d) }
