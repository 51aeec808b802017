package store

import "fmt"

// log is a log file that is being written.
type log struct {
	header
	w      File
	size   int64 // the bytes that it has reserved
	end    int64 // where the next frame begins
	synced int64 // up to where the file is durable
}

// write appends a frame, whose head it fills in. After an error the next frame takes its
// place; that must not be shorter.
func (l *log) write(frame []byte) error {
	seal(frame, l.tag(), uint64(l.synced))
	if _, err := l.w.WriteAt(frame, l.end); err != nil {
		return fmt.Errorf("store: write %v: %w", l.file, err)
	}
	l.end += int64(len(frame))
	return nil
}

// sync makes all frames durable. After an error nothing is known of those since the last sync.
func (l *log) sync() error {
	if l.synced == l.end {
		return nil
	}
	if err := l.w.Sync(); err != nil {
		return fmt.Errorf("store: sync %v: %w", l.file, err)
	}
	l.synced = l.end
	return nil
}
