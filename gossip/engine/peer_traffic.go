package engine

import "time"

// slowestLine is the lowest bandwidth that the engine allows for, in bytes per second. The default
// transport closes a connection that is much slower.
const slowestLine = 8 << 10

// A trafficMeter estimates whether updates could still be queued on a slow line. The engine sees only whole
// messages, so it cannot tell a peer that is stuck from one whose answers wait behind such a queue.
type trafficMeter struct {
	idleAt  time.Time     // when slowestLine would have carried all updates
	longest time.Duration // the longest time for one message since the line was last idle
}

// add records updates that this node has sent, or that a peer is sending.
func (t *trafficMeter) add(now time.Time, bytes int) {
	if !t.isBusy(now) {
		*t = trafficMeter{idleAt: now}
	}
	own := time.Duration(bytes) * time.Second / slowestLine
	t.longest = max(t.longest, own)
	t.idleAt = now.Add(min(t.idleAt.Sub(now)+own, t.maxDelay()))
}

// maxDelay returns the longest delay that a queue can explain. Windows keep queues shorter than maxLinkStall,
// unless one message takes longer.
func (t *trafficMeter) maxDelay() time.Duration { return max(maxLinkStall, t.longest) }

// isBusy reports whether updates could still be queued.
func (t *trafficMeter) isBusy(now time.Time) bool { return now.Before(t.idleAt) }
