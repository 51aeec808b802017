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
