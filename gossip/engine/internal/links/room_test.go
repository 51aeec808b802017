package links

import (
	"fmt"
	"testing"
	"time"
)

// Each letter is a link that is idle (i), full (f), stuck (s), or pruned for this node's updates (p).
func TestRoomToleratesSlowLinks(t *testing.T) {
	t.Parallel()
	for states, want := range map[string]bool{
		"i": true, "f": false, "s": true,
		"if": true, "fi": true, "ff": false, "sf": false, "si": true,
		"iif": true, "iff": false, "isf": true, "fpp": true,
		"iiiiff": true, "iiifff": false,
	} {
		now := time.UnixMilli(1_700_000_000_000)
		ls, own := &Links{Sparse: true}, newReplica("self")
		for i := range states {
			ls.Set(fmt.Sprint(i), true)
		}
		ls.MarkFresh(own)
		fake(own).version, ls.room.avgWeight = 1000, 1000
		for i, l := range ls.All() {
			switch l.progressAt = now; states[i] {
			case 'i':
				l.Advance(own, fake(own).version)
			case 's':
				l.progressAt = now.Add(-time.Minute)
			case 'p':
				l.Prune(own)
			}
		}
		if ls.UpdateRoom(now, own, 1000); (ls.Room() > 0) != want {
			t.Errorf("links %s: Room() = %d, want positive: %t", states, ls.Room(), want)
		}
	}
}
