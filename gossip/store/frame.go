package store

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"math"
)

// frameHeaderLen is the length of the fields that precede a frame's records: the tag (8 bytes), the
// mark (8), the length (4), and the checksum (4).
const frameHeaderLen = 24

// maxRecords is the maximum total size of the records in one frame, in bytes.
const maxRecords = math.MaxUint32

// putFrameHeader fills in the first frameHeaderLen bytes of frame. The records must already follow
// them.
func putFrameHeader(frame []byte, tag, mark uint64) {
	binary.LittleEndian.PutUint64(frame, tag)
	binary.LittleEndian.PutUint64(frame[8:], mark)
	binary.LittleEndian.PutUint32(frame[16:], uint32(len(frame)-frameHeaderLen))
	binary.LittleEndian.PutUint32(frame[20:], frameSum(frame[:frameHeaderLen], frame[frameHeaderLen:]))
}

// frameSum returns the checksum of a frame. It covers the records, and the header except for the
// checksum field.
func frameSum(head, records []byte) uint32 {
	return crc32.Update(crc32.Checksum(head[:20], castagnoli), castagnoli, records)
}

// frame is a decoded frame. In a log, mark is the offset up to which the log was durable when the
// frame was written. In a snapshot or backup, it is the frame's sequence number.
type frame struct {
	mark    uint64
	records []byte
}

// size returns the encoded size of the frame.
func (f frame) size() int64 { return frameHeaderLen + int64(len(f.records)) }

// frameSize returns the encoded size of the frame whose header is at the start of b.
func frameSize(b []byte) int64 { return frameHeaderLen + int64(binary.LittleEndian.Uint32(b[16:])) }

// readFrame decodes the frame at the start of b, and reports whether it is complete and intact.
func readFrame(b []byte, tag uint64) (f frame, ok bool) {
	if len(b) < frameHeaderLen || binary.LittleEndian.Uint64(b) != tag {
		return f, false
	}
	size := frameSize(b)
	if size > int64(len(b)) {
		return f, false
	}
	f = frame{mark: binary.LittleEndian.Uint64(b[8:]), records: b[frameHeaderLen:size:size]}
	return f, binary.LittleEndian.Uint32(b[20:]) == frameSum(b, f.records)
}

// syncedBeyond reports whether an intact frame anywhere in b shows that its log was durable beyond
// the offset at.
func syncedBeyond(b []byte, tag uint64, at int64) bool {
	begin := binary.LittleEndian.AppendUint64(nil, tag)
	for {
		i := bytes.Index(b, begin)
		if i < 0 {
			return false
		}
		if f, ok := readFrame(b[i:], tag); ok && f.mark > uint64(at) {
			return true
		}
		b = b[i+1:]
	}
}
