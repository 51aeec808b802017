package blob

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// A lifetime tracks the operations of a store, so that closing it can cancel them and wait for them.
type lifetime struct {
	ctx    context.Context // ends with the cause gossip.ErrClosed
	cancel context.CancelCauseFunc

	mu      sync.Mutex // orders additions to running before the wait
	running sync.WaitGroup
}

func newLifetime() *lifetime {
	l := new(lifetime)
	l.ctx, l.cancel = context.WithCancelCause(context.Background())
	return l
}

// bind returns a context that also ends when the store closes.
func (l *lifetime) bind(ctx context.Context) (_ context.Context, release func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(l.ctx, func() { cancel(gossip.ErrClosed) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}

// enter starts an operation, unless the store is closed or ctx has ended. The caller must then call exit.
func (l *lifetime) enter(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, ctx := range []context.Context{l.ctx, ctx} {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	l.running.Add(1)
	return nil
}

func (l *lifetime) exit() { l.running.Done() }

// do runs f as an operation, with a context from bind.
func (l *lifetime) do(ctx context.Context, f func(context.Context) error) error {
	if err := l.enter(ctx); err != nil {
		return err
	}
	defer l.exit()
	ctx, release := l.bind(ctx)
	defer release()
	return withCause(ctx, f(ctx))
}

// withCause adds gossip.ErrClosed to the error of an operation that the store has canceled. The
// caller's own context may still be running.
func withCause(ctx context.Context, err error) error {
	hasClosed := errors.Is(context.Cause(ctx), gossip.ErrClosed)
	saysOnlyCanceled := errors.Is(err, context.Canceled) && !errors.Is(err, gossip.ErrClosed)
	if hasClosed && saysOnlyCanceled {
		return fmt.Errorf("%w: %w", gossip.ErrClosed, err)
	}
	return err
}

// detach calls f and returns its error, or returns the context's cause as soon as ctx ends. Nothing can interrupt
// a wait for a disk, so f then continues in the background, and the caller must not read any variable that f sets.
// detach must be called during an operation; see enter.
func (l *lifetime) detach(ctx context.Context, f func() error) error {
	result := make(chan error, 1)
	l.running.Go(func() { result <- f() })
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// doReading is like do for an operation that reads from the program's reader. Nothing can interrupt such a
// read, so the store can close during one. The read then fails, and f must only clean up.
func (l *lifetime) doReading(ctx context.Context, r io.Reader, f func(context.Context, io.Reader) error) error {
	if err := l.enter(ctx); err != nil {
		return err
	}
	outside := &outsideReader{life: l, from: r, entered: true}
	defer outside.exit()
	ctx, release := l.bind(ctx)
	defer release()
	return withCause(ctx, f(ctx, outside))
}

// An outsideReader wraps the program's reader, so that Close does not wait for a blocked read.
type outsideReader struct {
	life    *lifetime
	from    io.Reader
	entered bool
}

func (r *outsideReader) Read(b []byte) (int, error) {
	r.exit()
	n, err := r.from.Read(b)
	if err := r.life.enter(context.Background()); err != nil {
		return 0, err
	}
	r.entered = true
	return n, err
}

func (r *outsideReader) exit() {
	if r.entered {
		r.entered = false
		r.life.exit()
	}
}

// end cancels all operations, and prevents new ones.
func (l *lifetime) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cancel(gossip.ErrClosed)
}
