package pipeline

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// After a pause, a few single-update messages are sent immediately. A busy node sends one for each
// batchDelay.
func TestBatchingSchedule(t *testing.T) {
	var f Feeder
	now := time.Now()
	for _, pause := range []struct {
		length time.Duration
		burst  int
	}{{time.Second, maxBurst}, {batchDelay / 2, 0}, {batchDelay, 1}, {maxBurst * batchDelay, maxBurst}, {time.Hour, maxBurst}} {
		now = now.Add(pause.length)
		sent := 0
		for ; !f.due.After(now); sent++ {
			f.schedule(now, 1)
		}
		if sent != pause.burst {
			t.Errorf("after %v %d messages are sent immediately, want %d", pause.length, sent, pause.burst)
		}
	}
	start := now
	for range 1000 {
		now = f.due
		f.schedule(now, 1)
	}
	if d := now.Sub(start); d != 1000*batchDelay {
		t.Errorf("1000 messages took %v, want %v", d, 1000*batchDelay)
	}
	for updates, want := range map[int]time.Duration{2: batchDelay, fullBatch - 1: batchDelay, fullBatch: 0, 10 * fullBatch: 0} {
		now = now.Add(time.Second)
		f.schedule(now, updates)
		if d := f.due.Sub(now); d != want {
			t.Errorf("after a message of %d updates the delay is %v, want %v", updates, d, want)
		}
	}
}

func TestCountUpdates(t *testing.T) {
	m := &message.Message{Batches: []message.Batch{{Updates: make([]*model.Update, 2)}, {}, {Updates: make([]*model.Update, 3)}}}
	if n := countUpdates(m); n != 5 {
		t.Errorf("countUpdates = %d, want 5", n)
	}
}
