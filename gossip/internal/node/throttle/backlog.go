package throttle

import (
	"sync/atomic"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

const (
	// toleratedBacklog is the backlog in bytes that does not limit writes, however slow the peers are.
	toleratedBacklog = 32 << 10
	// initialAllowance lets small writes pass until the peers next report progress.
	initialAllowance = 16 << 10
	// updateOverhead is what the engine adds to the key and value of an update when it measures a backlog.
	updateOverhead = 64
)

// A backlogLimit slows a writer down to the speed of its line. While most peers are behind, the node may write
// half as many bytes as they receive, so the backlog drains at any speed.
type backlogLimit struct {
	size      int   // see engine.Engine.Backlog
	delivered int64 // see engine.Engine.Backlog
	spent     int64 // the bytes written, minus half of those delivered
	exceeded  atomic.Bool
}

// update takes the results of engine.Engine.Backlog, and reports whether waiting writers may now proceed.
func (b *backlogLimit) update(size int, delivered int64) (released bool) {
	b.spent -= (delivered - b.delivered) / 2
	b.size = size
	b.delivered = delivered
	if size <= toleratedBacklog {
		b.spent = 0
	}
	released = b.spent <= initialAllowance && b.exceeded.Load()
	if released {
		b.exceeded.Store(false)
	}
	return released
}

// charge counts an update whose key and value have the given size.
func (b *backlogLimit) charge(bytes int) {
	if b.size > toleratedBacklog {
		b.spent += int64(bytes + updateOverhead)
		b.exceeded.Store(b.spent > initialAllowance)
	}
}

// countsOverwrites reports whether the limit also applies to writes that replace unsent updates. Those don't
// enlarge the backlog, but keep it from draining. The peers stay dirty if the backlog does not fit in one message.
func (b *backlogLimit) countsOverwrites() bool { return b.size >= engine.MaxBacklog }
