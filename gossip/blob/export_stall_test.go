package blob

import "time"

// StallReadsUntil makes each read of a blob's first chunk wait until t.
func (s *Store) StallReadsUntil(t time.Time) {
	s.wrapFiles(func(f diskFile) diskFile { return stalledFile{f, t} })
}

type stalledFile struct {
	diskFile
	until time.Time
}

func (f stalledFile) ReadAt(b []byte, offset int64) (int, error) {
	return slowFile{f.diskFile, time.Until(f.until)}.ReadAt(b, offset)
}
