package access

import (
	"os"
	"syscall"
	"time"
)

// stampOf returns the stamp of a file, or zero if it is unreadable. It opens the file, because a
// network file system may otherwise answer from its cache.
func stampOf(name string) stamp {
	f, err := os.Open(name)
	if err != nil {
		return stamp{}
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil {
		return stamp{}
	}
	stat := info.Sys().(*syscall.Stat_t)
	return stamp{
		device:  uint64(stat.Dev), //nolint:unconvert // it has 32 bits on some architectures
		inode:   stat.Ino,
		size:    stat.Size,
		changed: time.Unix(stat.Ctim.Unix()),
	}
}
