//go:build !(darwin || freebsd || linux)

package disk

import "math"

func freeSpace(string) int64 { return math.MaxInt64 } // unknown
