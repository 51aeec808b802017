package roster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/meta"
)

// The table stays bounded and keeps the latest departures, even if a peer repeats forgotten ones.
func TestDeparturesAreBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var d, outdated departures
		var all [][]byte
		for i := range 3 * MaxDepartures {
			time.Sleep(time.Second)
			all = append(all, meta.NewIncarnation(time.Now()))
			if d.add(all[i], 7); i < MaxDepartures {
				outdated.add(all[i], 7)
			}
			if len(d.byID) > 2*MaxDepartures {
				t.Fatalf("%d departures are kept, want at most %d", len(d.byID), 2*MaxDepartures)
			}
		}
		d.merge(outdated.encode())
		var peer departures
		peer.merge(d.encode())
		for i, process := range all {
			if _, got := peer.find(process, 7); got != (i >= 2*MaxDepartures) {
				t.Fatalf("departure %d of %d is known: %t", i, len(all), got)
			}
		}
		if _, left := peer.find(all[len(all)-1], 8); left {
			t.Error("a process counts as left although it made a later announcement")
		}
	})
}
