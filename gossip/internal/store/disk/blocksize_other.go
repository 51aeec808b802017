//go:build darwin || freebsd

package disk

import "syscall"

// blockSize returns the unit of the block counts.
func blockSize(s *syscall.Statfs_t) float64 { return float64(s.Bsize) }
