package store

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
)

// format is the file format that this release writes, and the newest one that it reads.
const format = 1

// headerLen is the length of a file's header.
const headerLen = 128

// Offsets of the fields in a file header. See gossip/design/storage-format.md.
const (
	atFormat  = 8
	atNumber  = 16
	atChain   = 24
	atPrev    = 32
	atEnd     = 40
	atDurable = 48
	atRelease = 56
	atSum     = 124
)

const (
	magic       = "scuttle"
	backupMagic = magic + string(rune(backupKind))
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// position is an offset in a log, at the end of a frame or of the header.
type position struct {
	number uint64 // the log's number, or 0 for no log
	end    int64
}

// header is the decoded header of a log, snapshot, or backup.
type header struct {
	file
	chain   uint64   // random ID shared by a snapshot and the logs that continue it
	prev    position // log: the end of the previous log; snapshot: how far the logs must reach
	durable int64    // log: the offset up to which it was durable when it got its final name
	release string   // the release that wrote the file
}

// tag returns the value that starts each frame of the file.
func (h *header) tag() uint64 {
	tag := h.chain + 2*h.number
	if h.kind == snapshotKind {
		tag++
	}
	return tag
}

func (h *header) encode() []byte {
	b := make([]byte, headerLen)
	copy(b, magic)
	b[len(magic)] = byte(h.kind)
	binary.LittleEndian.PutUint32(b[atFormat:], format)
	binary.LittleEndian.PutUint64(b[atNumber:], h.number)
	binary.LittleEndian.PutUint64(b[atChain:], h.chain)
	binary.LittleEndian.PutUint64(b[atPrev:], h.prev.number)
	binary.LittleEndian.PutUint64(b[atEnd:], uint64(h.prev.end))
	binary.LittleEndian.PutUint64(b[atDurable:], uint64(h.durable))
	copy(b[atRelease:atSum], h.release)
	binary.LittleEndian.PutUint32(b[atSum:], crc32.Checksum(b[:atSum], castagnoli))
	return b
}

// decodeHeader decodes the header of f. In an unknown format, it relies only on the magic string,
// the checksum, the format number, and the release.
func decodeHeader(f file, b []byte) (*header, error) {
	if len(b) < headerLen || binary.LittleEndian.Uint32(b[atSum:]) != crc32.Checksum(b[:atSum], castagnoli) || string(b[:len(magic)]) != magic {
		return nil, damaged(f, 0, "the header is missing or corrupt")
	}
	release := string(bytes.TrimRight(b[atRelease:atSum], "\x00"))
	if n := binary.LittleEndian.Uint32(b[atFormat:]); n > format {
		return nil, fmt.Errorf("%w: %v was written by release %s in format %d, but this release reads formats up to %d; upgrade to read it", ErrNewer, f, release, n, format)
	}
	h := &header{
		file: f, chain: binary.LittleEndian.Uint64(b[atChain:]), release: release,
		prev:    position{number: binary.LittleEndian.Uint64(b[atPrev:]), end: int64(binary.LittleEndian.Uint64(b[atEnd:]))},
		durable: int64(binary.LittleEndian.Uint64(b[atDurable:])),
	}
	if kind(b[len(magic)]) != f.kind || binary.LittleEndian.Uint64(b[atNumber:]) != f.number {
		return nil, damaged(f, 0, "the header belongs to another file")
	}
	return h, nil
}

// IsBackup reports whether begin looks like the start of a backup in a format that this release can
// read. It needs the first 9 bytes, and returns false if given fewer.
func IsBackup(begin []byte) bool {
	return len(begin) > atFormat && string(begin[:atFormat]) == backupMagic && begin[atFormat] <= format
}

// damaged returns an ErrDamaged that names the file and the offset.
func damaged(f file, at int64, what string) error {
	if f.kind == backupKind {
		return badBackup(fmt.Sprintf("the backup is damaged at byte %d: %s", at, what))
	}
	return fmt.Errorf("%w: %v at byte %d: %s", ErrDamaged, f, at, what)
}

// truncated returns the ErrDamaged for a file that ends too early. The file is intact up to the
// given number of bytes.
func truncated(f file, bytes int64) error {
	if f.kind == backupKind {
		return badBackup(fmt.Sprintf("the backup is incomplete: it was cut off after byte %d", bytes))
	}
	return damaged(f, bytes, "the file is truncated")
}

// badBackup is an ErrDamaged whose text blames the backup, and not the store that it was to be
// restored to.
type badBackup string

func (b badBackup) Error() string { return "store: " + string(b) }

func (badBackup) Unwrap() error { return ErrDamaged }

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

// appendFrame appends a frame to b, and returns the extended slice.
func appendFrame(b []byte, tag, mark uint64, records []byte) []byte {
	start := len(b)
	b = append(b, make([]byte, frameHeaderLen)...)
	b = append(b, records...)
	putFrameHeader(b[start:], tag, mark)
	return b
}

// A partEncoder encodes the parts of a snapshot or backup as consecutively numbered frames.
type partEncoder struct {
	count uint64
	buf   []byte
}

// next returns the next frame, which is valid until the next call.
func (e *partEncoder) next(tag uint64, records []byte) ([]byte, error) {
	if int64(len(records)) > maxRecords {
		return nil, fmt.Errorf("store: a part of %d bytes does not fit into a frame", len(records))
	}
	e.buf = appendFrame(e.buf[:0], tag, e.count, records)
	e.count++
	return e.buf, nil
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

// Type identifies the contents of a record. Odd types are optional: a reader that does not know one
// skips the record. Even types are required.
type Type uint64

// Unknown returns the error that a reader should report if it does not know type t: nil if t is odd
// and can be skipped, and an error that wraps [ErrNewer] otherwise.
func (t Type) Unknown() error {
	if t%2 == 1 {
		return nil
	}
	return fmt.Errorf("%w: unknown record type %d; upgrade to read it", ErrNewer, t)
}

// AppendRecord appends a record with the given type and data to b, and returns the extended slice.
func AppendRecord(b []byte, t Type, data []byte) []byte {
	b = binary.AppendUvarint(b, uint64(t))
	b = binary.AppendUvarint(b, uint64(len(data)))
	return append(b, data...)
}

// ReadRecord returns the type and data of the first record in b, and the bytes that follow it. Both
// slices alias b. The error wraps [ErrDamaged] if b does not start with a complete record.
func ReadRecord(b []byte) (t Type, data, rest []byte, err error) {
	kind, n := binary.Uvarint(b)
	if n > 0 {
		size, m := binary.Uvarint(b[n:])
		rest = b[n+max(m, 0):]
		if m > 0 && size <= uint64(len(rest)) {
			return Type(kind), rest[:size:size], rest[size:], nil
		}
	}
	return 0, nil, nil, fmt.Errorf("%w: the remaining %d bytes are not a complete record", ErrDamaged, len(b))
}
