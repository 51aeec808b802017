package engine

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/engineapi"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A draft derives an update's expiry time from its timestamp, which a wrong clock on any node can
// distort. This file corrects the expiry times of new updates.

// correctExpiry sets the expiry time of u, which was just made from d.
func (e *Engine) correctExpiry(now time.Time, d *model.Draft, u *model.Update) {
	tk := &e.time

	// Earlier releases expire values by the hybrid clock, so nothing may be shortened for them.
	mayShorten := tk.usesClusterTime() && e.peers.counts.ownClock == 0

	// An absolute expiry time, as in Map.Edit, is already in cluster time. The draft has raised
	// it to the timestamp, which is too late if that is ahead.
	if d.TTL == 0 {
		expired := max(clock.TimestampOf(tk.expiryClock(now)), tk.lastExpiry)
		if mayShorten && u.Time > expired.Add(clock.Tolerance) {
			u.Expires = max(d.Expires, expired.Add(time.Millisecond))
		}
		return
	}

	start := max(clock.TimestampOf(tk.ttlStart(now)), tk.lastExpiry)
	lead := u.Time.Time().Sub(start.Time())
	switch {
	case lead < -clock.Tolerance:
		u.Expires = u.Expires.Add(-lead)
	case lead > clock.Tolerance && mayShorten:
		u.Expires = subtract(u.Expires, lead)
	}
}

// ttlStart returns the time from which a new TTL counts, which is normally cluster time. In an open
// tie, this node may have adopted the time of a slow clock. The TTL then counts from this node's
// own clock, because otherwise the value would expire early once the tie is broken.
func (tk *timekeeper) ttlStart(now time.Time) time.Time {
	if parent, ok := tk.cfg.Clock.(engineapi.ParentClock); ok {
		return tk.clusterTime(now).Add(parent.TTLLead())
	}
	if tk.openTie() > 0 {
		return tk.wall(now)
	}
	return tk.clusterTime(now)
}

// TTLStart implements [engineapi.Engine].
func (api internalAPI) TTLStart(now time.Time) (start time.Time, isTied bool) {
	tk := &api.engine.time
	return tk.ttlStart(now), tk.openTie() != 0
}
