package blob

import (
	"context"
	"errors"
	"fmt"
	"io"
)

// Put stores the content of r, and pins it under a name. It returns once the given number of nodes,
// including this one, have the blob on disk. The name must have 1 to 1,024 bytes, and no zero byte. It
// replaces any earlier pin with that name.
//
// If r fails, or if the error wraps [ErrFull] and the reference is zero, nothing is stored or pinned. If too
// few stores take the blob before the context ends, Put returns the reference and an error that wraps
// [ErrTooFewCopies] and the causes. The pin then remains, and the stores add the missing copies when they can.
func (s *Store) Put(ctx context.Context, name string, r io.Reader, copies int) (ref Ref, err error) {
	if err = checkPin(name, copies); err == nil {
		err = s.life.doReading(ctx, r, func(ctx context.Context, r io.Reader) error {
			f, err := s.copier.ingest(ctx, r)
			if err != nil {
				return err
			}
			defer s.dir.release(f) // until then, the copy cannot be deleted as unpinned
			ref = f.ref
			return s.pinCopy(ctx, namedPin{Pin{ref, copies}, name})
		})
	}
	if err != nil {
		return ref, fmt.Errorf("blob: put %.100q: %w", name, err)
	}
	return ref, nil
}

// Pin is like [Store.Put] for a blob that is already in the cluster. Use it to give a blob another name, or
// a different number of copies. It first fetches the blob as [Store.Get] does.
func (s *Store) Pin(ctx context.Context, name string, ref Ref, copies int) error {
	err := errors.Join(checkPin(name, copies), ref.check())
	if err == nil {
		err = s.life.do(ctx, func(ctx context.Context) error {
			from := s.newDownload(ref)
			from.patient = true
			defer from.close()
			return s.copier.withComplete(ctx, ref, from, func() error { return s.pinCopy(ctx, namedPin{Pin{ref, copies}, name}) })
		})
	}
	if err != nil {
		return fmt.Errorf("blob: pin %.100q: %w", name, err)
	}
	return nil
}

// pinCopy pins a blob of which this node has a complete, open copy, and asks other stores to fetch it.
func (s *Store) pinCopy(ctx context.Context, pin namedPin) error {
	if s.isLeaving() {
		return errLeaving
	}
	if err := s.pins.m.Set(ctx, pin.name, pin.Pin); err != nil {
		return err
	}
	if err := s.node.Flush(ctx); err != nil { // the pin must be as durable as the copy
		return err
	}
	own := 1
	if s.isLeaving() { // Leave may not have seen the pin
		own = 0
	}
	stores, others := s.peers.ranked(pin.Ref)
	got, failed := s.place(ctx, append(stores, others...), pin.Copies-own, pin)
	if got += own; got >= pin.Copies {
		return nil
	}
	err := fmt.Errorf("%w: %d of %d nodes have the blob", ErrTooFewCopies, got, pin.Copies)
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("%w: %w", err, context.Cause(ctx))
	case !s.pins.holds(pin.name, pin.Ref):
		return fmt.Errorf("%w, and another call has changed the pin", err)
	default:
		return fmt.Errorf("%w (%w)", err, failed)
	}
}

// place asks the given nodes to store a blob until want of them have succeeded, and returns the number of
// successes. It stops if the pin changes.
func (s *Store) place(ctx context.Context, nodes []string, want int, pin namedPin) (int, failures) {
	return s.peers.askSome(ctx, nodes, want, pin.request(opStore), func() bool { return s.pins.holds(pin.name, pin.Ref) })
}
