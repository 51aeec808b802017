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
	ref    Ref
	ctx    context.Context
	cancel func()
	closed atomic.Bool

	turn  chan struct{} // has an element while a call uses the fields below, which may wait for the network
	share *share        // nil after Close

	offset int64
	buf    []byte // other readers may be using it too
	loaded int    // the chunk that is in buf, or -1
}

var _ io.ReadSeekCloser = (*Reader)(nil)

// Get opens a blob. The reader fetches the chunks that this node lacks as they are read, and verifies each
// chunk before it returns any of it. The caller must close the reader.
//
// Fetched chunks are stored, so a later Get continues where this one ended, even after a crash. Once all chunks
// have been read, this node has a complete copy. If its disk is missing or read-only, reads work but store nothing.
//
// Concurrent readers of a blob share its transfer. One that stops reading, or whose context ends,
// does not delay the others.
//
// The context limits both Get and the reads. While no reachable node has the data, they wait until it ends,
// and then return an error that wraps [ErrUnavailable]. They return [ErrFull] if the blob does not fit in
// this store, and gossip.ErrClosed if the store is closed.
func (s *Store) Get(ctx context.Context, ref Ref) (*Reader, error) {
	if err := ref.check(); err != nil {
		return nil, fmt.Errorf("blob: get: %w", err)
	}
	ctx, cancel := s.life.bind(ctx)
	r := &Reader{store: s, ref: ref, ctx: ctx, cancel: cancel, turn: make(chan struct{}, 1), loaded: -1}
	r.share = s.transfers.join(ctx, ref)
	if err := r.open(); err != nil {
		_ = r.Close() // it cannot fail
		return nil, fmt.Errorf("blob: get %v: %w", ref, err)
	}
	return r, nil
}

func (r *Reader) open() error {
	if err := r.store.life.enter(r.ctx); err != nil {
		return err
	}
	defer r.store.life.exit()

	err := r.share.open()
	if isFailedAccess(err) {
		return r.share.fetchList()
	}
	return err
}

// Size returns the length of the blob in bytes.
func (r *Reader) Size() int64 { return r.ref.Size }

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
			return 0, fmt.Errorf("blob: read %v at byte %d: %w", r.ref, r.offset, err)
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

	r.loaded = -1
	wasComplete := r.hasCompleteCopy()
	buf, err := r.share.chunk(i)
	if err != nil && !isFailedAccess(err) {
		return err
	}
	r.buf = buf
	r.loaded = i

	if !wasComplete && r.hasCompleteCopy() {
		if pin, ok := r.store.pins.find(r.ref); ok {
			_ = r.store.recovery.note(pin) // the next review tries again
		}
	}
	return nil
}

func (r *Reader) hasCompleteCopy() bool {
	return r.share.file != nil && r.share.file.condition.counts()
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

// Close ends the transfer, unless other readers share it, and allows the store to delete the copy.
// A Read that is waiting, and all later calls of Read and Seek, return an error that wraps
// [fs.ErrClosed]. Close always returns nil.
func (r *Reader) Close() error {
	r.closed.Store(true)
	r.cancel()
	r.lock()
	defer r.unlock()
	if r.share != nil {
		r.share.close()
	}
	r.share = nil
	r.buf = nil
	return nil
}
