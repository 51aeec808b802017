package handoff

import (
	"context"
	"time"
)

// An Effort says how long a stalled handoff keeps trying.
type Effort int

const (
	// UntilDeadline uses all of the context's time while data is at risk. If the context has no
	// deadline, the handoff gives up when it stalls, because nothing else might end it.
	UntilDeadline Effort = iota

	// UntilStall gives up at the first stall. It is for a copy of a group that is not needed, or
	// whose handoff has already been tried.
	UntilStall
)

// Persists reports whether a handoff whose data is at risk continues after a stall.
func (e Effort) Persists(ctx context.Context) bool {
	_, hasDeadline := ctx.Deadline()
	return hasDeadline && e == UntilDeadline
}

// parentReserve is the time that a group's streams leave for the departure of its parent.
const parentReserve = time.Second

// ForStreams returns the context in which a leaving node delivers its updates over streams, and how
// long a stream may go without progress. A stall takes at most half of the remaining time, which
// the program needs for the rest of its shutdown.
//
// With UntilStall, the context ends early, so that a group's streams cannot change the result of
// its parent, which has the same deadline.
func (e Effort) ForStreams(ctx context.Context) (_ context.Context, _ context.CancelFunc, stallTimeout time.Duration) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return ctx, func() {}, Timeout
	}

	half := time.Until(deadline) / 2
	if e == UntilStall {
		deadline = deadline.Add(-min(half, parentReserve))
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	return ctx, cancel, min(Timeout, half)
}
