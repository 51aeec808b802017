package store

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
)

const (
	// pieceSize is how much memory readPart allocates ahead of the bytes that it has read.
	pieceSize = 1 << 20
	// unusualPart is a length well above that of the parts that a node writes. It affects only the
	// text of an error.
	unusualPart = 128 << 20
)

// badPart is an error that describes the damage to a part of a snapshot or backup.
type badPart string

func (b badPart) Error() string { return string(b) }

// readPart reads frame number n of a snapshot or backup. It returns a [badPart] if the frame is
// damaged, and otherwise the errors of [io.ReadFull].
//
// The length of a frame can be verified only after its records have been read. readPart therefore
// reads them in pieces, and watches for the start of the next frame, which shows that the length is
// too large.
func readPart(in io.Reader, tag, n uint64) (frame, error) {
	var p partialFrame
	if _, err := io.ReadFull(in, p.head[:]); err != nil {
		return frame{}, err
	}
	if binary.LittleEndian.Uint64(p.head[:]) != tag || binary.LittleEndian.Uint64(p.head[8:]) != n {
		return frame{}, corruptPart(n)
	}
	length := frameSize(p.head[:]) - frameHeaderLen
	nextHead := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, tag), n+1)
	next := int64(-1) // offset of the first nextHead in the records
	var err error
	for err == nil {
		err = p.read(in, min(length-p.size, pieceSize))
		if p.size == length && p.hasLength(length) {
			return frame{mark: n, records: p.records()}, nil
		}
		if next < 0 {
			// The checksum rules out records that merely contain the same bytes.
			if next = p.find(nextHead); next >= 0 && p.hasLength(next) {
				break
			}
		}
		if p.size == length {
			break
		}
	}
	switch {
	case err != nil && !isEOF(err):
		return frame{}, err
	case next >= 0 || p.hasLength(0): // the last frame is empty, and none follows it
		return frame{}, badPart(fmt.Sprintf("the length of part %d is corrupt: it is %d, but the part has %d bytes", n, length, max(next, 0)))
	case err == nil:
		return frame{}, corruptPart(n)
	case length > unusualPart:
		return frame{}, badPart(fmt.Sprintf("the length of part %d is probably corrupt: it is %d, but only %d bytes follow", n, length, p.size))
	}
	return frame{}, err
}

func corruptPart(n uint64) error { return badPart(fmt.Sprintf("part %d is corrupt", n)) }

// partialFrame is a frame that is being read.
type partialFrame struct {
	head   [frameHeaderLen]byte
	pieces [][]byte // the records so far; all pieces but the last have pieceSize bytes
	size   int64    // total length of the pieces
}

// read adds a piece of n bytes, or of fewer if it returns an error.
func (p *partialFrame) read(in io.Reader, n int64) error {
	piece := make([]byte, n)
	got, err := io.ReadFull(in, piece)
	p.pieces = append(p.pieces, piece[:got])
	p.size += int64(got)
	return err
}

// hasLength reports whether the frame's checksum matches if its records are the first length bytes.
func (p *partialFrame) hasLength(length int64) bool {
	head := p.head
	binary.LittleEndian.PutUint32(head[16:], uint32(length))
	sum := frameSum(head[:], nil)
	for _, piece := range p.pieces {
		piece = piece[:min(length, int64(len(piece)))]
		sum = crc32.Update(sum, castagnoli, piece)
		length -= int64(len(piece))
	}
	return sum == binary.LittleEndian.Uint32(head[20:])
}

// find returns the offset of the first occurrence of sep that ends in the last piece, or -1.
func (p *partialFrame) find(sep []byte) int64 {
	last := p.pieces[len(p.pieces)-1]
	start := p.size - int64(len(last))
	if len(p.pieces) > 1 {
		overlap := len(sep) - 1
		seam := slices.Concat(p.pieces[len(p.pieces)-2][pieceSize-overlap:], last[:min(overlap, len(last))])
		if i := bytes.Index(seam, sep); i >= 0 {
			return start + int64(i-overlap)
		}
	}
	if i := bytes.Index(last, sep); i >= 0 {
		return start + int64(i)
	}
	return -1
}

// records returns the pieces as one slice.
func (p *partialFrame) records() []byte {
	if len(p.pieces) == 1 {
		return p.pieces[0]
	}
	return slices.Clip(slices.Concat(p.pieces...))
}
