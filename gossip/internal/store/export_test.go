//go:build long || race

package store

import (
	"encoding/binary"
	"hash/crc32"
)

// ReadAhead is the size of the blocks in which a log is read.
const ReadAhead = readAhead

// FixChecksums recomputes all checksums of a file, so that they no longer detect corruption.
func FixChecksums(b []byte) {
	if len(b) < headerLen {
		return
	}
	binary.LittleEndian.PutUint32(b[atSum:], crc32.Checksum(b[:atSum], castagnoli))
	tag := binary.LittleEndian.Uint64(b[headerLen:])
	for b = b[headerLen:]; len(b) >= frameHeaderLen && binary.LittleEndian.Uint64(b) == tag && frameSize(b) <= int64(len(b)); b = b[frameSize(b):] {
		binary.LittleEndian.PutUint32(b[20:], frameSum(b[:frameHeaderLen], b[frameHeaderLen:frameSize(b)]))
	}
}
