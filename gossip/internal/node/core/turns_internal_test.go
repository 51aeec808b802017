package core

import (
	"testing"
	"time"
)

// A receiver that always has work skips the queue for half of the time, apart from what it has
// saved up.
func TestReceiverGetsHalf(t *testing.T) {
	const total = 10 * time.Second
	for _, turn := range []time.Duration{10 * time.Microsecond, time.Millisecond, 20 * time.Millisecond} {
		var share turns
		var ahead time.Duration
		for now := time.Hour; now < time.Hour+total; now += turn {
			if now >= time.Duration(share.skipAt.Load()) {
				share.charge(now, now+turn)
				ahead += turn
			}
		}
		if ahead < total/2 || ahead > total/2+maxAhead {
			t.Errorf("with turns of %v, the receiver went ahead for %v of %v, want half", turn, ahead, total)
		}
	}
}
