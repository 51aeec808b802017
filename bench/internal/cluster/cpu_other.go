//go:build !unix

package cluster

import (
	"math"
)

// CPUSeconds is NaN: this system does not tell.
func CPUSeconds() float64 { return math.NaN() }
