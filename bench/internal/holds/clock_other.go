//go:build !linux

package holds

import "time"

// clockName describes what threadTime measures.
const clockName = "elapsed time"

var processStart = time.Now()

// threadTime returns the elapsed time, in place of the calling thread's processor time.
func threadTime() time.Duration { return time.Since(processStart) }
