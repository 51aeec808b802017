//go:build long

// See export_test.go for why these quick tests have the tag long.

package model

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

func TestExpiringTallyAfterRestart(t *testing.T) {
	first := clock.Dot{Replica: clock.Replica{Node: "a", Epoch: 1}, Version: 1}
	self := clock.Dot{Replica: clock.Replica{Node: "a", Epoch: 2}, Version: 1}
	add := func(d clock.Dot, amount uint64) tally {
		a := numberedTally(d)
		a.plus = amount
		a.update = &Update{Dot: d, Time: clock.Timestamp(d.Replica.Epoch), Expires: 100}
		return a
	}
	earlier, own := add(first, 10), add(self, 1)
	self.Version++
	lineage := clock.Dot{Replica: first.Replica, Version: 3}
	for name, tt := range map[string]struct {
		lineage   clock.Dot
		repairing bool
		adds      []tally
		want      uint64
	}{
		"orderly":             {lineage, false, []tally{earlier}, 10},
		"crash":               {self, false, []tally{earlier}, 0},
		"repair":              {lineage, true, []tally{earlier}, 0},
		"own add in a repair": {lineage, true, []tally{earlier, own}, 1},
		"added before Synced": {lineage, false, []tally{earlier, own}, 1},
	} {
		w := counterWriter{self: self, lineage: tt.lineage, repairing: tt.repairing}
		if got := w.expiringTally(&counterState{adds: tt.adds}, 0).plus; got != tt.want {
			t.Errorf("%s: continued the amount %d, want %d", name, got, tt.want)
		}
	}
}
