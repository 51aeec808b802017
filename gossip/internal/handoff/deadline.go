package handoff

import (
	"context"
	"time"
)

// HasDeadline reports whether the caller has said how long a handoff may take. If so, a handoff whose data is at
// risk uses all of that time. Otherwise it gives up when it stalls, because nothing else might end it.
func HasDeadline(ctx context.Context) bool {
	_, ok := ctx.Deadline()
	return ok
}

// HideDeadline returns a context that ends with ctx, but reports no deadline. It is for the handoff of data that
// is not needed, which should give up when it stalls.
func HideDeadline(ctx context.Context) context.Context { return hiddenDeadline{ctx} }

type hiddenDeadline struct{ context.Context }

func (hiddenDeadline) Deadline() (time.Time, bool) { return time.Time{}, false }

// hiddenKey is the key under which a hiddenDeadline holds the deadline that it hides.
type hiddenKey struct{}

func (h hiddenDeadline) Value(key any) any {
	if deadline, ok := h.Context.Deadline(); ok && key == (hiddenKey{}) {
		return deadline
	}
	return h.Context.Value(key)
}

// parentReserve is the time that a group's streams leave for the departure of its parent.
const parentReserve = time.Second

// ForStreams returns the context in which a leaving node delivers its updates over streams, and how
// long a stream may go without progress. A stall takes at most half of the remaining time, which
// the program needs for the rest of its shutdown.
//
// A hidden deadline, which a group gets from its parent, counts too. The context then ends before
// it, so that the group's streams cannot change the parent's result.
func ForStreams(ctx context.Context) (_ context.Context, _ context.CancelFunc, stallTimeout time.Duration) {
	deadline, isHidden := ctx.Value(hiddenKey{}).(time.Time)
	if !isHidden && !HasDeadline(ctx) {
		return ctx, func() {}, Timeout
	}
	if !isHidden {
		deadline, _ = ctx.Deadline()
	}

	half := time.Until(deadline) / 2
	if isHidden {
		deadline = deadline.Add(-min(half, parentReserve))
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	return ctx, cancel, min(Timeout, half)
}
