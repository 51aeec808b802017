package disk

import (
	"cmp"
	"syscall"
)

// blockSize returns the unit of the block counts. On Linux, Bsize is only the preferred size of a
// transfer, which is far larger on some network and FUSE file systems.
func blockSize(s *syscall.Statfs_t) float64 { return float64(cmp.Or(s.Frsize, s.Bsize)) }
