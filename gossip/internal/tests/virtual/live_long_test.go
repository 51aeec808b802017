//go:build long

package virtual

import (
	"context"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

// A linked peer dies, stalls, or is cut off while all nodes write. After one second, the latency
// between the other nodes is back to normal. The bytes that they send to the faulty peer do not
// grow with their writes, and all nodes converge when it returns.
func TestPeerFaults(t *testing.T) {
	testutil.SkipIfShort(t)
	tests := []struct {
		name   string
		writes bool // whether the victim keeps writing
		begin  func(f *faultyCluster)
		end    func(f *faultyCluster)
	}{
		{
			"kill", false,
			func(f *faultyCluster) { f.net.Crash(victim) },
			func(f *faultyCluster) { f.join(victim) },
		},
		{
			"stop", false,
			func(f *faultyCluster) { f.transports[victim].setPaused(true) },
			func(f *faultyCluster) { f.transports[victim].setPaused(false) },
		},
		{
			"partition", true,
			func(f *faultyCluster) { f.net.Partition([]string{victim}) },
			func(f *faultyCluster) { f.net.Heal() },
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			bubble.Test(t, func(t *testing.T) {
				f := startFaultyCluster(t)
				ctx, stop := context.WithCancel(t.Context())
				victims, stopVictim := context.WithCancel(ctx)
				f.write(ctx, survivors...)
				f.write(victims, victim)

				before := f.measure(3 * time.Second)
				if !tt.writes {
					stopVictim()
					time.Sleep(time.Second) // until its last writes have been delivered
				}
				f.sent.Store(0)
				tt.begin(f)
				time.Sleep(time.Second) // the documented bound
				during := f.measure(3 * time.Second)
				sent := f.sent.Load()
				tt.end(f)
				time.Sleep(time.Second)
				after := f.measure(3 * time.Second)
				stop()
				stopVictim()
				f.loops.Wait()

				t.Logf("p99 before %v, during %v, after %v; %d bytes to the victim", before, during, after, sent)
				for _, p99 := range []time.Duration{during, after} {
					if p99 > before+maxDelay/4 {
						t.Errorf("the p99 latency is %v, want about the earlier %v", p99, before)
					}
				}
				if maximum := int64(len(survivors) * 80 << 10); sent > maximum { // 64 KiB of updates per node, plus overhead
					t.Errorf("%d bytes were sent to the faulty node, want at most %d", sent, maximum)
				}
				f.awaitAgreement()
			})
		})
	}
}
