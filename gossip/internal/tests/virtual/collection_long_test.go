//go:build long

package virtual

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// Nodes are killed and replaced under new names, so that one has always failed less than RemoveAfter
// ago. Collection must keep up without an operator.
func TestCollectionUnderChurn(t *testing.T) {
	const (
		report = time.Second
		pause  = 500 * time.Millisecond // between deletes
	)
	for _, tt := range []struct {
		nodes              int
		every, removeAfter time.Duration
	}{
		{5, 12 * report, 15 * report},
		{5, 6 * report, 8 * report},
		{3, 12 * report, 15 * report},
		{3, 6 * report, 8 * report},
		{3, 12 * report, 5 * report}, // each failed node is removed before the next one fails
	} {
		t.Run(fmt.Sprintf("nodes=%d/every=%v/removeAfter=%v", tt.nodes, tt.every, tt.removeAfter), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net, ledger := memnet.New(memnet.Config{RemoveAfter: tt.removeAfter}), keyLedger{}
				configure := func(c *gossip.Config) { c.ReportInterval, c.RemoveAfter = report, tt.removeAfter }
				var all []*fixture.Node
				for i := range tt.nodes {
					all = append(all, fixture.Start(t, net, fmt.Sprint("first-", i), configure))
				}
				// A tombstone may wait for a failed node to be removed, and then for agreement on that.
				maxAge := 2*tt.removeAfter + tt.every + 6*report
				for round := range fixture.Size(12, 60) {
					ledger.set(t, all[len(all)-1], fmt.Sprint("kept", round))
					for step := range int(tt.every / pause) {
						p, key := all[step%len(all)], fmt.Sprint("k", round, "-", step)
						ledger.set(t, p, key)
						ledger.delete(t, p, key)
						time.Sleep(pause)
					}
					for _, p := range all {
						if s := p.Status(); !s.Oldest.IsZero() && time.Since(s.Oldest) > maxAge {
							t.Fatalf("after %d replacements, %s holds a tombstone that is %v old, want at most %v; waiting: %q",
								round, p.Name, time.Since(s.Oldest), maxAge, s.Waiting)
						}
					}
					fixture.Must(t, all[0].Close())
					all = append(all[1:], fixture.Start(t, net, fmt.Sprint("pod-", round), configure))
				}
				ledger.settle(t, all...)
			})
		})
	}
}
