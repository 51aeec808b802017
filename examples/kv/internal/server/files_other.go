//go:build !unix

package server

import "math"

// maxOpenFiles returns the number of files that the process may have open. Windows has no limit
// that the daemon could reach.
func maxOpenFiles() int { return math.MaxInt32 }
