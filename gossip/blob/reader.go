package blob

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync/atomic"
)

// A Reader reads one blob. Like an [os.File], it is safe for concurrent use, and Close interrupts a Read.
type Reader struct {
	store  *Store
	ctx    context.Context
	cancel func()
	closed atomic.Bool

	turn chan struct{} // has an element while a call uses the fields below, which may wait for the network
	from *download
	file *file  // nil after Close, or if the disk cannot hold a copy
	list []byte // the hash list, if there is no file

	offset int64
	buf    []byte
	loaded int // the chunk that is in buf, or -1
}

var _ io.ReadSeekCloser = (*Reader)(nil)

// Get opens a blob. The reader fetches the chunks that this node lacks as they are read, and verifies each
// chunk before it returns any of it. The caller must close the reader.
//
// Fetched chunks are stored, so a later Get continues where this one ended, even after a crash. Once all chunks
// have been read, this node has a complete copy. If its disk is missing or read-only, reads work but store nothing.
//
// The context limits both Get and the reads. While no reachable node has the data, they wait until it ends,
// and then return an error that wraps [ErrUnavailable]. They return [ErrFull] if the blob does not fit in
// this store, and gossip.ErrClosed if the store is closed.
func (s *Store) Get(ctx context.Context, ref Ref) (*Reader, error) {
	if err := ref.check(); err != nil {
		return nil, fmt.Errorf("blob: get: %w", err)
	}
	ctx, cancel := s.life.bind(ctx)
	r := &Reader{store: s, ctx: ctx, cancel: cancel, turn: make(chan struct{}, 1), from: s.newDownload(ref), loaded: -1}
	r.from.patient = true
	if err := s.life.do(ctx, func(ctx context.Context) (err error) {
		r.file, err = s.copier.open(ctx, ref, r.from)
		if isFailedAccess(err) {
			r.list, err = r.from.hashList(ctx)
		}
		return err
	}); err != nil {
		cancel()
		return nil, fmt.Errorf("blob: get %v: %w", ref, err)
	}
	return r, nil
}

// Size returns the length of the blob in bytes.
func (r *Reader) Size() int64 { return r.from.ref.Size }

func (r *Reader) lock()   { r.turn <- struct{}{} }
func (r *Reader) unlock() { <-r.turn }

// Read implements [io.Reader].
func (r *Reader) Read(b []byte) (int, error) {
	r.lock()
	defer r.unlock()
	switch {
	case r.closed.Load():
		return 0, fmt.Errorf("blob: read: %w", fs.ErrClosed)
	case r.offset >= r.Size():
		return 0, io.EOF
	case len(b) == 0:
		return 0, nil
	}
	if i := int(r.offset / chunkSize); i != r.loaded {
		if err := r.load(i); err != nil {
			if r.closed.Load() {
				err = fs.ErrClosed
			}
			return 0, fmt.Errorf("blob: read %v at byte %d: %w", r.from.ref, r.offset, err)
		}
	}
	n := copy(b, r.buf[r.offset%chunkSize:])
	r.offset += int64(n)
	return n, nil
}

func (r *Reader) load(i int) error {
	if err := r.store.life.enter(r.ctx); err != nil {
		return err
	}
	defer r.store.life.exit()
	ref := r.from.ref
	if r.buf == nil {
		r.buf = make([]byte, ref.chunkLen(0))
	}
	r.buf, r.loaded = r.buf[:ref.chunkLen(i)], -1
	if err := r.fetch(i); err != nil {
		return err
	}
	r.loaded = i
	if i == ref.chunks()-1 {
		r.from.close()
	}
	return nil
}

// fetch reads chunk i into r.buf.
func (r *Reader) fetch(i int) error {
	if r.file == nil {
		return r.from.readChunk(r.ctx, r.list, i, r.buf)
	}
	s, counted := r.store, r.file.condition.counts()
	if err := s.copier.loadChunk(r.ctx, r.file, r.from, i, r.buf); err != nil && !isFailedAccess(err) {
		return err
	}
	if !counted && r.file.condition.counts() {
		if pin, ok := s.pins.find(r.from.ref); ok {
			_ = s.recovery.note(pin) // the next review tries again
		}
	}
	return nil
}

// Seek implements [io.Seeker]. The chunks that it skips are not fetched, except for a few that are already
// in flight.
func (r *Reader) Seek(offset int64, whence int) (int64, error) {
	r.lock()
	defer r.unlock()
	if r.closed.Load() {
		return 0, fmt.Errorf("blob: seek: %w", fs.ErrClosed)
	}
	switch whence {
	case io.SeekStart:
	case io.SeekCurrent:
		offset += r.offset
	case io.SeekEnd:
		offset += r.Size()
	default:
		return 0, fmt.Errorf("blob: seek: invalid whence %d", whence)
	}
	if offset < 0 {
		return 0, errors.New("blob: seek: negative position")
	}
	r.offset = offset
	return offset, nil
}

// Close ends the transfer, if any, and allows the store to delete the copy. A Read that is waiting, and all
// later calls of Read and Seek, return an error that wraps [fs.ErrClosed]. Close always returns nil.
func (r *Reader) Close() error {
	r.closed.Store(true)
	r.cancel()
	r.lock()
	defer r.unlock()
	r.from.close()
	if r.file != nil {
		r.store.dir.release(r.file)
	}
	r.file, r.buf = nil, nil
	return nil
}
