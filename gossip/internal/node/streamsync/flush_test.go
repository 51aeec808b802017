package streamsync

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// The engine does not count a message that it built just before the first check. Writing that
// message is progress, even if it is queued after the check. Writing later ones is not.
func TestFlushAwaitsMessageBuiltBeforeIt(t *testing.T) {
	for checks, want := range map[int]bool{0: true, 1: true, 2: false} {
		queue := newFrameQueue(nil)
		o := &outlet{stream: new(watchedStream), session: &session{queue: queue}}
		var idle engine.DeliveryStatus // no update is sent or acknowledged
		var st flushState
		now := time.Unix(1, 0)
		for range checks {
			st.check(now, o, idle)
		}

		if err := queue.push(frame{kind: messageFrame}); err != nil {
			t.Fatal(err)
		}
		st.check(now, o, idle)

		o.stream.writes.Add(2)
		st.check(now, o, idle)
		if got := st.advancedAt.Equal(now); got != want {
			t.Errorf("queued after %d checks: progress = %t, want %t", checks, got, want)
		}
	}
}
