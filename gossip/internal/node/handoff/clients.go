package handoff

import (
	"context"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// ShareExclusions waits until a member that is staying knows which clients are excluded.
// No data depends on that, so it gives up after Timeout, or half of the context's remaining time.
func (h *Handoff) ShareExclusions(ctx context.Context) {
	limit := Timeout
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	h.gossipUntil(ctx, func(_ time.Time, e *engine.Engine) bool {
		return e.HasHandedOffSeats() || e.Handoff().AllLeaving
	})
}
