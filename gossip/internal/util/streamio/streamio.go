// Package streamio makes it safe to abandon calls on a caller's stream. Any Read, Write, or Close of
// such a stream may block forever, and closing it, where that is possible, need not interrupt the
// others.
package streamio

import (
	"context"
	"io"
	"io/fs"
	"sync"
	"time"
)

const (
	// closeTimeout is how long Close waits for a stream to close.
	closeTimeout = time.Second
	// callTimeout is how long Abort waits for a Read or Write that is in progress.
	callTimeout = 100 * time.Millisecond
	// maxCall is the maximum number of bytes that one Read or Write of the underlying stream transfers.
	maxCall = 256 << 10
)

// A Stream is an io.ReadWriter whose calls return as soon as a context ends. One Read and one Write
// may run concurrently.
//
// Each call of the underlying stream runs on its own goroutine and uses a private buffer, so a call
// that was abandoned never touches the caller's memory.
type Stream struct {
	ctx     context.Context
	rw      io.ReadWriter
	in, out []byte
	calls   sync.WaitGroup
}

// New returns a Stream that uses rw until ctx ends. After that, calls return the context's cause.
func New(ctx context.Context, rw io.ReadWriter) *Stream { return &Stream{ctx: ctx, rw: rw} }

// Read implements io.Reader.
func (s *Stream) Read(b []byte) (int, error) {
	if s.ctx.Err() != nil {
		return 0, context.Cause(s.ctx)
	}
	size := min(len(b), maxCall)
	if cap(s.in) < size {
		s.in = make([]byte, size)
	}
	n, err := s.call(io.ReadWriter.Read, s.in[:size])
	return copy(b, s.in[:n]), err
}

// Write implements io.Writer.
func (s *Stream) Write(b []byte) (written int, err error) {
	for written < len(b) && err == nil {
		if s.ctx.Err() != nil {
			return written, context.Cause(s.ctx)
		}
		s.out = append(s.out[:0], b[written:min(len(b), written+maxCall)]...)
		var n int
		n, err = s.call(io.ReadWriter.Write, s.out)
		if err == nil && n < len(s.out) {
			err = io.ErrShortWrite
		}
		written += n
	}
	return written, err
}

func (s *Stream) call(method func(io.ReadWriter, []byte) (int, error), b []byte) (int, error) {
	type result struct {
		n   int
		err error
	}
	done := make(chan result, 1)
	s.calls.Go(func() {
		n, err := method(s.rw, b)
		done <- result{n, err}
	})
	select {
	case r := <-done:
		return r.n, r.err
	case <-s.ctx.Done():
		return 0, context.Cause(s.ctx)
	}
}

// Abort closes the underlying stream as [Close] does, and waits briefly for abandoned calls to
// return. It must not run concurrently with Read or Write.
func (s *Stream) Abort() {
	Close(s.rw)
	Within(callTimeout, s.calls.Wait)
}

// Close closes a stream that has failed, if it is an io.Closer. It waits at most a second, and
// ignores the result because the earlier failure matters more.
func Close(rw io.ReadWriter) {
	if c, ok := rw.(io.Closer); ok {
		Within(closeTimeout, func() { _ = c.Close() })
	}
}

// Within calls f on another goroutine, and waits until it returns or the timeout has passed.
func Within(timeout time.Duration, f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	select {
	case <-done:
	case <-time.After(timeout):
	}
}

// IsFile reports whether a stream is a regular file. A file has no peer at its other end, and
// writing to it would overwrite the data that is being read.
func IsFile(rw io.ReadWriter) bool {
	f, ok := rw.(interface{ Stat() (fs.FileInfo, error) })
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode().IsRegular()
}
