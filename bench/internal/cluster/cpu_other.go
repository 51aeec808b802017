//go:build !unix

package cluster

import "math"

// CPUSeconds returns NaN, because CPU time is not available on this system.
func CPUSeconds() float64 { return math.NaN() }
