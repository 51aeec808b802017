package blob

import (
	"cmp"
	"context"
	"fmt"
	"slices"
)

// Leave hands off this node's pinned blobs, and then closes the store. Call it before the node's Leave when
// the node is removed permanently. For a restart, use [Store.Close].
//
// For each pinned blob, Leave asks other stores to fetch it or to verify their copies, until the requested
// number of them have it. If some but too few succeed, Leave logs a warning and continues. If none succeeds,
// Leave hands off the other blobs, and returns an error that wraps [ErrLastCopy]. That also applies to a partial
// or damaged copy, which may have the last intact chunks. After any error, the store keeps working, and Leave
// can be called again.
//
// Leave deletes no files. Once it has returned nil, the directory can be discarded.
func (s *Store) Leave(ctx context.Context) error {
	if err := s.life.do(ctx, s.handOff); err != nil {
		return fmt.Errorf("blob: leave: %w", err)
	}
	return s.Close()
}

func (s *Store) handOff(ctx context.Context) (err error) {
	if s.leaving.Swap(true) {
		return errLeaving
	}
	defer func() { s.leaving.Store(err == nil) }()
	census, done := s.peers.newCensus(), map[Ref]bool{}
	for again := true; again; { // until the pins stop changing
		again = false
		pins := s.pins.byRef()
		for _, l := range s.dir.list() {
			pin, ok := pins[l.ref]
			if !ok || done[l.ref] {
				continue
			}
			stores, others := s.peers.ranked(l.ref)
			holders, rest := census.find(ctx, stores, l.ref, pin.Copies)
			got, failed := s.place(ctx, slices.Concat(holders, rest, others), pin.Copies, pin)
			switch {
			case ctx.Err() != nil:
				return fmt.Errorf("handing off %.100q: %w", pin.name, context.Cause(ctx))
			case !s.pins.holds(pin.name, l.ref):
			case got == 0:
				done[l.ref] = true
				err = cmp.Or(err, fmt.Errorf("%w %.100q (%w)", ErrLastCopy, pin.name, failed))
			case got < pin.Copies:
				s.cfg.Logger.Warn("blob: leaving a blob with too few copies", "pin", pin.name, "blob", l.ref.String(), "missing", pin.Copies-got, "error", failed)
				fallthrough
			default:
				done[l.ref] = true
			}
			again = true
		}
	}
	return err
}
