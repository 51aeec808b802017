package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
)

// readAhead is the number of bytes that a logReader reads beyond those that it needs.
const readAhead = 32 << 10

// A logReader reads a log one frame at a time. It never overwrites a frame that it has returned.
type logReader struct {
	header   *header
	in       io.ReadCloser
	fileSize int64  // 0 if unknown
	at       int64  // offset of buf in the file
	buf      []byte // read, but not consumed yet
	ended    bool   // the file has no more bytes, or a read has failed
	err      error  // the read error; check it before concluding that a frame is missing
}

// openLog opens a log at its first frame.
func openLog(files Files, f file) (*logReader, error) {
	h, in, err := openFile(files, f)
	if err != nil {
		return nil, err
	}
	l := &logReader{header: h, in: in, at: headerLen}
	if file, ok := in.(interface{ Stat() (fs.FileInfo, error) }); ok {
		if info, err := file.Stat(); err == nil {
			l.fileSize = info.Size()
		}
	}
	return l, nil
}

func (l *logReader) close() { l.in.Close() }

// fill reads until l.buf has n bytes, and reports whether it does.
func (l *logReader) fill(n int64) bool {
	for int64(len(l.buf)) < n && !l.ended {
		if len(l.buf) == cap(l.buf) {
			// n may come from a corrupt length, so it must not decide alone how much is allocated.
			plausible := max(l.fileSize-l.at, 2*int64(len(l.buf)))
			grown := make([]byte, 0, min(n, plausible)+readAhead)
			l.buf = append(grown, l.buf...)
		}
		got, err := l.in.Read(l.buf[len(l.buf):cap(l.buf)])
		l.buf = l.buf[:len(l.buf)+got]
		l.ended = err != nil
		if err != nil && !errors.Is(err, io.EOF) {
			l.err = fmt.Errorf("store: read %v after byte %d: %w", l.header.file, l.at+int64(len(l.buf)), err)
		}
	}
	return int64(len(l.buf)) >= n
}

// consume advances by n bytes, which must be in l.buf.
func (l *logReader) consume(n int64) {
	l.at += n
	l.buf = l.buf[n:]
}

// peek returns the frame at l.at, and reports whether it is complete and intact.
func (l *logReader) peek() (frame, bool) {
	tag := l.header.tag()
	if !l.fill(frameHeaderLen) || binary.LittleEndian.Uint64(l.buf) != tag {
		return frame{}, false
	}
	size := frameSize(l.buf)
	if !l.fill(size) {
		return frame{}, false
	}
	f := frame{mark: binary.LittleEndian.Uint64(l.buf[8:]), records: l.buf[frameHeaderLen:size:size]}
	return f, binary.LittleEndian.Uint32(l.buf[20:]) == frameSum(l.buf, f.records)
}

// next consumes a frame of a log whose frames must reach exactly to the offset end.
func (l *logReader) next(end int64) (frame, error) {
	f, ok := l.peek()
	if l.err != nil {
		return frame{}, l.err
	}
	if !ok || l.at+f.size() > end {
		return frame{}, damaged(l.header.file, l.at, fmt.Sprintf("records are corrupt or missing: the log should continue to byte %d", end))
	}
	l.consume(f.size())
	return f, nil
}

// syncedBeyond reports whether an intact frame anywhere in the rest of the log shows that the log was
// durable beyond the offset at.
func (l *logReader) syncedBeyond(at int64) bool {
	tag := binary.LittleEndian.AppendUint64(nil, l.header.tag())
	block := make([]byte, 0, readAhead) // reused, because a log can end with megabytes of reserved space
	for l.fill(frameHeaderLen) {
		i := bytes.Index(l.buf, tag)
		if i < 0 {
			l.consume(int64(len(l.buf) - len(tag) + 1)) // the remaining bytes may begin a tag
			l.buf = append(block, l.buf...)
			continue
		}
		l.consume(int64(i))
		if f, ok := l.peek(); ok && f.mark > uint64(at) {
			return true
		}
		l.consume(1)
	}
	return false
}
