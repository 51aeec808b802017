package blob

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// A delivery is the handoff of one copy.
type delivery struct {
	store    *Store
	census   *census
	pin      namedPin
	request  request
	want     int // the number of other stores that should have the blob
	required int // with fewer, the handoff fails

	placed members
	failed failures
}

func (s *Store) newDelivery(census *census, c pinnedCopy, g goal) *delivery {
	d := &delivery{store: s, census: census, pin: c.pin, request: c.pin.request(opStore), want: c.pin.Copies, required: 1}
	switch g {
	case oneCopy:
		d.want = 1
		d.request.Chunk = flagQuick
	case allCopies:
		d.required = min(s.pins.requiredCopies(c.pin), d.want)
	}
	return d
}

func (d *delivery) isPinned() bool { return d.store.pins.holds(d.pin.name, d.pin.Ref) }

// place asks the stores that have not confirmed the blob, and moves on from those that are stuck. It tries those
// again as a last resort, unless postponeStuck is set.
func (d *delivery) place(ctx context.Context, postponeStuck bool) {
	if len(d.placed) >= d.want || ctx.Err() != nil {
		return
	}
	others := d.census.members.filter(func(m member) bool { return isOther(m) && !d.placed.has(m) }).rank(d.pin.Ref)
	candidates := d.census.holders(ctx, others, d.pin.Ref, d.pin.Copies).then(others)
	placed, failed := candidates.place(ctx, d.want-len(d.placed), func(m member) error {
		switch {
		case !d.isPinned():
			return errUnpinned
		case m.tier == stuckStore && postponeStuck:
			return errStuck
		}
		return d.census.store(ctx, m, d.request)
	})
	d.placed = append(d.placed, placed...)
	d.failed = failed
}

// awaitRequired places the required copies, and waits for stalled stores until ctx ends.
func (d *delivery) awaitRequired(ctx context.Context, warn func(cause error)) {
	w := storeWait{
		peers: d.store.peers, request: d.request, isPinned: d.isPinned, warn: warn,
		placed: d.placed, attempts: map[string]attempt{},
	}
	w.run(ctx, d.required)
	d.placed = w.placed
	if len(d.placed) < d.required && len(w.attempts) > 0 {
		d.failed = w.failures()
	}
}

// retry asks the failed stores again. Copies that are not required get only the timeout of a last resort.
func (d *delivery) retry(ctx context.Context, warn func(cause error)) {
	mayRecover := slices.ContainsFunc(d.failed, func(err error) bool { return !errors.Is(err, ErrFull) })
	if !mayRecover {
		return
	}
	d.awaitRequired(ctx, warn)
	if len(d.placed) >= d.required && errors.Is(d.failed, errStuck) {
		d.place(ctx, false)
	}
}

// report returns the result of the delivery, and logs a shortage that is not an error.
func (d *delivery) report(ctx context.Context) error {
	name := d.pin.label()
	var err error
	switch got := len(d.placed); {
	case got >= d.want || !d.isPinned():
		return nil
	case ctx.Err() != nil && (len(d.failed) == 0 || got >= d.required):
		return fmt.Errorf("handing off the blob %.100q: %w", name, context.Cause(ctx))
	case got == 0:
		err = fmt.Errorf("%w %.100q (%w)", ErrLastCopy, name, d.failed)
	case got < d.required:
		err = fmt.Errorf("%w: %d of %d other nodes have the blob %.100q (%w)", ErrTooFewCopies, got, d.want, name, d.failed)
	default:
		d.store.cfg.Logger.Warn("blob: leaving a blob with too few copies",
			"pin", name, "blob", d.pin.Ref.String(), "missing", d.want-got, "error", d.failed)
		return nil
	}
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %w", err, context.Cause(ctx))
	}
	return err
}
