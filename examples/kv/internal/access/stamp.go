package access

import "time"

// Two changes within one tick of a file system's clock get the same time. These are upper bounds of
// a tick, for file systems that record fractions of a second and for those that don't.
const (
	fineTick   = 100 * time.Millisecond
	coarseTick = 3 * time.Second
)

// A stamp identifies a version of a file without its contents. The zero stamp means unknown.
type stamp struct {
	device, inode uint64
	size          int64
	changed       time.Time // the status change time, which a program cannot restore
}

// isReliable reports whether every change to the file from now on will alter its stamp.
func (s stamp) isReliable(now time.Time) bool {
	tick := fineTick
	if s.changed.Nanosecond() == 0 {
		tick = coarseTick
	}
	return s != stamp{} && now.Sub(s.changed) > tick
}
