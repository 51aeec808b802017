package store

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
)

// reader reads the files of a store.
type reader struct {
	files     Files
	load      func(records []byte) error
	bytesRead int64 // total size of the frames loaded so far
}

// open opens a file and reads its header.
func (r *reader) open(f file) (*header, io.ReadCloser, error) {
	in, err := r.files.Open(f.String())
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
	h, in, err := r.open(f)
	if err != nil {
		return nil, err
	}
	return h, in.Close()
}

// readFile returns the header of f and all bytes that follow it.
func (r *reader) readFile(f file) (h *header, b []byte, err error) {
	h, in, err := r.open(f)
	if err != nil {
		return nil, nil, err
	}
	defer in.Close()
	var buf bytes.Buffer
	if file, ok := in.(interface{ Stat() (fs.FileInfo, error) }); ok {
		if info, err := file.Stat(); err == nil {
			buf.Grow(int(min(info.Size(), defaultLogSize)) + bytes.MinRead)
		}
	}
	if n, err := buf.ReadFrom(in); err != nil {
		return nil, nil, fmt.Errorf("store: read %v after byte %d: %w", f, headerLen+n, err)
	}
	return h, buf.Bytes(), nil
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
	h, in, err := r.open(f)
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
		var bad badPart
		switch {
		case errors.As(err, &bad):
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
	h, b, err := r.readFile(f)
	if err != nil {
		return err
	}
	at := int64(headerLen)
	for at < end {
		part, ok := readFrame(b, h.tag())
		if !ok || at+part.size() > end {
			return damaged(f, at, fmt.Sprintf("records are corrupt or missing: the log should continue to byte %d", end))
		}
		if err := r.loadFrame(h, at, part); err != nil {
			return err
		}
		at, b = at+part.size(), b[part.size():]
	}
	return nil
}

// lastLog loads the last log of a chain. It returns the offset up to which the log is known to have
// been durable and the offset at which it ends, and appends the records in between to rest.
func (r *reader) lastLog(f file, rest *[]byte) (durable, end int64, err error) {
	h, b, err := r.readFile(f)
	if err != nil {
		return 0, 0, err
	}
	type found struct {
		frame
		at int64
	}
	var all []found
	at := int64(headerLen)
	durable = h.durable
	for {
		part, ok := readFrame(b, h.tag())
		if !ok {
			break
		}
		if err := r.loadFrame(h, at, part); err != nil {
			return 0, 0, err
		}
		durable = max(durable, int64(part.mark))
		all = append(all, found{part, at})
		at, b = at+part.size(), b[part.size():]
	}
	if at < h.durable || syncedBeyond(b, h.tag(), at) {
		return 0, 0, damaged(f, at, "records that were synced are corrupt or missing")
	}
	for _, f := range all {
		if f.at >= durable {
			*rest = append(*rest, f.records...)
		}
	}
	return durable, at, nil
}
