package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
)

// reader reads the files of a store.
type reader struct {
	files     Files
	load      func(records []byte) error
	bytesRead int64 // total size of the frames loaded so far
}

// openFile opens a file and reads its header.
func openFile(files Files, f file) (*header, io.ReadCloser, error) {
	in, err := files.Open(f.String())
	if err != nil {
		return nil, nil, fmt.Errorf("store: open %v: %w", f, err)
	}
	b := make([]byte, headerLen)
	n, err := io.ReadFull(in, b)
	if err != nil && !isEOF(err) {
		in.Close()
		return nil, nil, fmt.Errorf("store: read %v: %w", f, err)
	}
	h, err := decodeHeader(f, b[:n])
	if err != nil {
		in.Close()
		return nil, nil, err
	}
	return h, in, nil
}

// isEOF reports whether err means that the input has ended.
func isEOF(err error) bool { return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) }

// header reads the header of a file.
func (r *reader) header(f file) (*header, error) {
	h, in, err := openFile(r.files, f)
	if err != nil {
		return nil, err
	}
	return h, in.Close()
}

// hasRecords reports whether a log begins with an intact frame.
func (r *reader) hasRecords(f file) (bool, error) {
	l, err := openLog(r.files, f)
	if err != nil {
		return false, err
	}
	defer l.close()
	_, ok := l.peek()
	return ok, l.err
}

// loadFrame passes the records of the frame at offset at to r.load.
func (r *reader) loadFrame(h *header, at int64, f frame) error {
	r.bytesRead += f.size()
	if err := r.load(f.records); err != nil {
		return fmt.Errorf("store: %v at byte %d, written by release %q: %w", h.file, at, h.release, err)
	}
	return nil
}

// snapshot loads a snapshot.
func (r *reader) snapshot(f file) (*header, error) {
	h, in, err := openFile(r.files, f)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	return h, r.parts(h, in)
}

// parts loads the parts of a snapshot or backup, up to the empty frame that ends it.
func (r *reader) parts(h *header, in io.Reader) error {
	at := int64(headerLen)
	for n := uint64(0); ; n++ {
		part, err := readPart(in, h.tag(), n)
		switch bad, isBad := errors.AsType[badPart](err); {
		case isBad:
			return damaged(h.file, at, string(bad))
		case isEOF(err):
			return truncated(h.file, at)
		case err != nil:
			return fmt.Errorf("store: read %v after byte %d: %w", h.file, at, err)
		}
		if len(part.records) == 0 {
			return nil
		}
		if err := r.loadFrame(h, at, part); err != nil {
			return err
		}
		at += part.size()
	}
}

// chain returns the headers of the logs that continue a snapshot, in order.
func (r *reader) chain(all []file, snapshot *header) ([]*header, error) {
	logs := make(map[uint64]*header)
	for _, f := range all {
		if f.kind != logKind || f.temp || f.number < snapshot.number {
			continue
		}
		h, err := r.header(f)
		if err != nil {
			return nil, err
		}
		if h.chain == snapshot.chain {
			logs[h.number] = h
		}
	}
	// An attempt to start a log may have failed after the file got its final name. The next attempt
	// then continues the same log, and contains all records of the failed one.
	next := make(map[uint64]*header)
	for _, h := range logs { // order: the highest number wins
		before := h.prev.number
		if h.number == snapshot.number {
			continue
		}
		if logs[before] == nil {
			return nil, damaged(file{kind: logKind, number: before}, 0, fmt.Sprintf("the file is missing, but %v continues it", h.file))
		}
		if next[before] == nil || next[before].number < h.number {
			next[before] = h
		}
	}
	first := logs[snapshot.number]
	if first == nil {
		return nil, damaged(file{kind: logKind, number: snapshot.number}, 0, fmt.Sprintf("the file is missing, but %v needs it", snapshot.file))
	}
	var chain []*header
	for h := first; h != nil; h = next[h.number] {
		chain = append(chain, h)
	}
	return chain, nil
}

// log loads a log that has a successor. Its frames must reach exactly to end, the offset that the
// successor recorded.
func (r *reader) log(f file, end int64) error {
	l, err := openLog(r.files, f)
	if err != nil {
		return err
	}
	defer l.close()
	for l.at < end {
		at := l.at
		part, err := l.next(end)
		if err != nil {
			return err
		}
		if err := r.loadFrame(l.header, at, part); err != nil {
			return err
		}
	}
	return nil
}

// lastLog loads the last log of a chain, and returns its tail.
func (r *reader) lastLog(f file) (*tail, error) {
	l, err := openLog(r.files, f)
	if err != nil {
		return nil, err
	}
	defer l.close()
	t := &tail{durable: l.header.durable, keptAt: headerLen, end: headerLen}
	for {
		part, ok := l.peek()
		if !ok {
			break
		}
		if err := r.loadFrame(l.header, l.at, part); err != nil {
			return nil, err
		}
		l.consume(part.size())
		t.add(part)
	}
	lostSynced := t.end < l.header.durable || l.syncedBeyond(t.end)
	if l.err != nil { // first, because a failed read is neither damage nor the end of the log
		return nil, l.err
	}
	if lostSynced {
		return nil, damaged(f, t.end, "records that were synced are corrupt or missing")
	}
	return t, nil
}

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
			next = p.find(nextHead)
			if next >= 0 && p.hasLength(next) {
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
