//go:build !unix

package main

import "math"

// maxOpenFiles returns the number of files that the process may have open. Windows has no limit
// that the daemon could reach.
func maxOpenFiles() int { return math.MaxInt32 }

// syncDir does nothing, because Windows cannot sync a directory.
func syncDir(string) error { return nil }
