package gossip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"sync/atomic"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store"
)

// A stream of Sync begins with syncPreface. Frames follow, numbered from 0 in each direction:
//
//	kind    1 byte
//	length  4 bytes, big-endian
//	sum     4 bytes, big-endian: CRC-32C of the number in 8 bytes, kind, length and content
//	content
//
// So what is changed, missing, repeated or out of order is noticed.
const (
	syncPreface = "scuttlebutt sync 1\n"
	frameHead   = 9
)

// frameKind says what a frame contains.
type frameKind byte

const (
	headerFrame  frameKind = 'h' // a syncHello, the first frame
	messageFrame frameKind = 'm' // a message of package wire
	syncedFrame  frameKind = 's' // empty: the sender has what the receiver had at the start
	endFrame     frameKind = 'e' // the last frame: the sender's error; empty if there is none

	// heartbeatFrame is empty. It is sent only to an end whose header asks for heartbeats.
	heartbeatFrame frameKind = 'b'
)

const (
	maxFrame  = 16 << 20 // as a message on a link
	maxHeader = 4 << 20  // of the first frame
	// trustFrame is the length up to which memory is taken before the bytes are there.
	trustFrame = 256 << 10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// sumOf returns the sum of a frame, whose head has its kind and length.
func sumOf(number uint64, head, content []byte) uint32 {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 8), number)
	sum := crc32.Update(crc32.Checksum(b, castagnoli), castagnoli, head[:5])
	return crc32.Update(sum, castagnoli, content)
}

// frameWriter makes frames.
type frameWriter struct {
	number uint64
	buf    []byte // what is written next
}

// add adds a frame, whose content encode appends; nil: it has none.
func (w *frameWriter) add(kind frameKind, encode func([]byte) []byte) {
	at := len(w.buf)
	w.buf = append(w.buf, make([]byte, frameHead)...)
	if encode != nil {
		w.buf = encode(w.buf)
	}
	head, content := w.buf[at:at+frameHead], w.buf[at+frameHead:]
	head[0] = byte(kind)
	binary.BigEndian.PutUint32(head[1:], uint32(len(content)))
	binary.BigEndian.PutUint32(head[5:], sumOf(w.number, head, content))
	w.number++
}

// flush writes what was added.
func (w *frameWriter) flush(to io.Writer) error {
	b := w.buf
	if w.buf = b[:0]; cap(b) > 2*trustFrame {
		w.buf = nil // a large message needs no memory for ever
	}
	_, err := to.Write(b)
	return err
}

// counted counts how often something has come.
type counted struct {
	io.Reader
	times atomic.Uint64
}

func (c *counted) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.times.Add(1)
	return n, err
}

// frameReader reads frames, and not a byte more.
type frameReader struct {
	in     counted
	number uint64
	head   [frameHead]byte
}

// begin reads the preface.
func (r *frameReader) begin() error {
	var b [len(syncPreface)]byte
	for n := 0; n < len(b); { // something else may be shorter, and wait for an answer
		m, err := r.in.Read(b[n:])
		n += m
		if store.IsBackup(b[:n]) {
			return fmt.Errorf("%w: it is a dump (written with WriteOnly and without Live); read it with ReadOnly and without Live", ErrStream)
		}
		if string(b[:n]) != syncPreface[:n] {
			return fmt.Errorf("%w: it begins with %q instead of %q", ErrStream, b[:n], syncPreface)
		}
		if err != nil && n < len(b) {
			return tooSoon(err)
		}
	}
	return nil
}

// next reads a frame of at most so many bytes into buf, or into more memory if it needs that.
func (r *frameReader) next(buf []byte, most int) (frameKind, []byte, error) {
	// The head is not counted, so that heartbeats do not look like a message in transit.
	if _, err := io.ReadFull(r.in.Reader, r.head[:]); err != nil {
		return 0, nil, tooSoon(err)
	}
	claimed := binary.BigEndian.Uint32(r.head[1:])
	if claimed > uint32(most) {
		return 0, nil, fmt.Errorf("%w: frame %d has %d bytes, which exceeds the limit of %d", ErrStream, r.number, claimed, most)
	}
	b, err := r.content(buf, int(claimed))
	if err != nil {
		return 0, nil, err
	}
	if sumOf(r.number, r.head[:], b) != binary.BigEndian.Uint32(r.head[5:]) {
		return 0, nil, fmt.Errorf("%w: checksum mismatch in frame %d", ErrStream, r.number)
	}
	r.number++
	return frameKind(r.head[0]), b, nil
}

// content reads the content of a frame, into buf if it fits. A long frame is read in pieces, so
// that a damaged length takes little more memory than the stream supplies.
func (r *frameReader) content(buf []byte, length int) ([]byte, error) {
	var pieces [][]byte
	for read := 0; ; buf = nil {
		size := min(length-read, max(cap(buf), trustFrame))
		if cap(buf) < size {
			buf = make([]byte, size)
		}
		n, err := io.ReadFull(&r.in, buf[:size])
		read += n
		switch err = tooSoon(err); {
		case errors.Is(err, io.ErrUnexpectedEOF):
			return nil, fmt.Errorf("%w: frame %d has a length of %d, but only %d bytes follow: either the stream ended early or the length is corrupt", err, r.number, length, read)
		case err != nil:
			return nil, err
		case size == length:
			return buf[:size], nil
		}
		if pieces = append(pieces, buf[:size]); read == length {
			return slices.Concat(pieces...), nil
		}
	}
}

// tooSoon is err, but for an end: a stream says when it ends.
func tooSoon(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
