package store

import "math"

const (
	defaultLogSize       = 16 << 20
	minLogSize           = 64 << 10
	defaultSnapshotAfter = 64 << 20
)

// freeSpace returns the number of bytes by which the files can grow, or math.MaxInt64 if that is
// unknown.
func freeSpace(files Files) int64 {
	if v, ok := files.(Volume); ok {
		return v.Free()
	}
	return math.MaxInt64
}

// logSize returns the number of bytes that a new log reserves. By default it leaves most of a
// nearly full disk for the snapshot that will replace the logs.
func (c Config) logSize(free int64) int64 {
	if c.LogSize != 0 {
		return int64(c.LogSize)
	}
	return min(defaultLogSize, max(minLogSize, free/4))
}

// snapshotAfter returns the size of the logs above which a snapshot is due. By default, that is
// before the logs have taken the space that the snapshot needs.
func (c Config) snapshotAfter(free int64) int64 {
	if c.SnapshotAfter != 0 {
		return int64(c.SnapshotAfter)
	}
	return min(defaultSnapshotAfter, free)
}

// trim releases the space that a closed log has reserved beyond its end. If that fails, the space
// is released when a snapshot replaces the log.
func trim(files Files, p position) {
	if v, ok := files.(Volume); ok {
		_ = v.Truncate(file{kind: logKind, number: p.number}.String(), p.end)
	}
}
