//go:build long

package engine

import (
	"testing"
	"time"
)

// A live peer may only be on a congested line, so a short RemoveAfter does not shorten the wait for it.
func TestLivePeerOutlastsShortRemoveAfter(t *testing.T) {
	n := newResyncFixture(t, Config{RemoveAfter: 10 * time.Second})
	n.SetStarting(true)
	n.Await(n.now)
	for waited, want := range map[time.Duration]int{5 * time.Minute: 0, 11 * time.Minute: 1} {
		if got := n.OverduePeers(n.now.Add(waited)); len(got) != want {
			t.Errorf("after %v, the overdue peers are %q, want %d", waited, got, want)
		}
	}
}
