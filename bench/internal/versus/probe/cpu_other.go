//go:build !unix

package probe

import "time"

// cpuTime returns 0, because CPU time is not available on this system.
func cpuTime() time.Duration { return 0 }
