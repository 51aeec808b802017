package store

import "fmt"

// logWriter appends frames to a log file.
type logWriter struct {
	header
	w      File
	size   int64 // preallocated size
	end    int64 // offset of the next frame
	synced int64 // offset up to which the file is durable
}

// write fills in the header of frame and appends it to the log. After an error, the next frame
// overwrites this one, so it must be at least as long.
func (l *logWriter) write(frame []byte) error {
	putFrameHeader(frame, l.tag(), uint64(l.synced))
	if _, err := l.w.WriteAt(frame, l.end); err != nil {
		return fmt.Errorf("store: write %v: %w", l.file, err)
	}
	l.end += int64(len(frame))
	return nil
}

// sync makes all frames durable. After an error, any frame since the last sync may be lost.
func (l *logWriter) sync() error {
	if l.synced == l.end {
		return nil
	}
	if err := l.w.Sync(); err != nil {
		return fmt.Errorf("store: sync %v: %w", l.file, err)
	}
	l.synced = l.end
	return nil
}
