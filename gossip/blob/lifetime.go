package blob

import (
	"context"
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
	return f(ctx)
}

// end cancels all operations, and prevents new ones.
func (l *lifetime) end() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cancel(gossip.ErrClosed)
}
