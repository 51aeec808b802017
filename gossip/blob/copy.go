package blob

import (
	"context"
	"errors"
	"fmt"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/util/progress"
)

// A copier fills this node's copies from sources.
type copier struct {
	dir   *directory
	evict func(context.Context) bool // deletes one copy that is not needed, and reports whether there was one
}

// withRoom calls write. As long as write returns ErrFull, withRoom deletes an unneeded copy and tries again.
func (c copier) withRoom(ctx context.Context, write func() error) error {
	for {
		err := write()
		if !errors.Is(err, ErrFull) {
			return err
		}
		if evicted := c.evict(ctx); evicted {
			continue
		}
		if ctx.Err() != nil { // there may be unneeded copies left
			return fmt.Errorf("%w; making room: %w", err, context.Cause(ctx))
		}
		return err
	}
}

// checkSize returns ErrFull if n bytes exceed the whole quota, in which case deleting copies would not help.
func (c copier) checkSize(n int64) error {
	if n > c.dir.maxBytes {
		return fmt.Errorf("%w: it needs more than the %d bytes allowed", ErrFull, c.dir.maxBytes)
	}
	return nil
}

// open opens a copy. If necessary, it creates the copy and fetches the hash list. The caller must release it.
func (c copier) open(ctx context.Context, ref Ref, from source) (_ *file, err error) {
	f, err := c.dir.open(ref)
	if errors.Is(err, errMissing) {
		err = c.checkSize(ref.fileLen())
	}
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil && f != nil {
			c.dir.release(f)
		}
	}()
	if f == nil || f.hashList() == nil {
		list, err := from.hashList(ctx) // first, so that a blob that does not exist takes no room
		if err != nil {
			return nil, err
		}
		if err := c.withRoom(ctx, func() (err error) {
			if f == nil {
				if f, err = c.dir.create(ref); err != nil {
					return err
				}
			}
			return f.writeList(list)
		}); err != nil {
			return nil, err
		}
	}
	if err := f.finish(); err != nil { // an empty blob is complete now
		return nil, err
	}
	return f, nil
}

// loadChunk reads chunk i into buf, which has its length. If the copy lacks it, loadChunk fetches and stores it.
// After an accessError, buf has the chunk anyway.
func (c copier) loadChunk(ctx context.Context, f *file, from source, i int, buf []byte) error {
	if !f.readChunk(i, buf) {
		if err := from.readChunk(ctx, f.hashList(), i, buf); err != nil {
			return err
		}
		if err := c.withRoom(ctx, func() error { return f.writeChunk(i, buf) }); err != nil {
			return err
		}
	}
	return f.finish()
}

// fill verifies each chunk of a copy, and fetches the missing ones. If it returns nil, the copy is complete.
// Fills take turns, so the source must not retry forever.
func (c copier) fill(ctx context.Context, f *file, from source) error {
	if err := f.awaitTurn(ctx); err != nil { // all holders may ask for the same copy at once
		return err
	}
	defer func() { <-f.filling }()
	ctx = progress.Observe(ctx, func() { f.advances.Add(1) })

	defer f.setStep(nil)
	return c.complete(ctx, f, func(i int, buf []byte) error {
		f.setStep(&fillStep{chunk: i, done: make(chan struct{})})
		return c.loadChunk(ctx, f, from, i, buf)
	})
}

// complete calls ensure for each chunk, with a buffer of its length, to verify or store it. If
// complete returns nil, the copy is complete.
func (c copier) complete(ctx context.Context, f *file, ensure func(i int, buf []byte) error) error {
	if err := c.dir.checkExists(f.ref); err != nil {
		return err
	}
	f.checkList()
	buf := make([]byte, f.ref.chunkLen(0))
	for i := range f.ref.chunks() {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := ensure(i, buf[:f.ref.chunkLen(i)]); err != nil {
			return err
		}
		progress.Note(ctx)
	}
	if err := f.finish(); err != nil || f.condition.complete.Load() {
		return err
	}
	return errors.New("the copy was damaged while it was being verified")
}

// withComplete completes a copy, and calls use. The copy cannot be deleted until use returns.
func (c copier) withComplete(ctx context.Context, ref Ref, from source, use func() error) error {
	f, err := c.open(ctx, ref, from)
	if err != nil {
		return err
	}
	defer c.dir.release(f)
	if err := c.fill(ctx, f, from); err != nil {
		return err
	}
	return use()
}

// withIntact is like withComplete. If quick is set, it trusts a copy that has not changed since it was completed.
func (c copier) withIntact(ctx context.Context, ref Ref, quick bool, from source, use func() error) error {
	if f, err := c.dir.open(ref); err == nil {
		defer c.dir.release(f)
		if quick && f.isUnchanged() {
			return use()
		}
	}
	return c.withComplete(ctx, ref, from, use)
}
