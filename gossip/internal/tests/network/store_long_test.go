//go:build long

package network

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

// Three processes write constantly. One of them, or all at once, are killed with SIGKILL and
// restarted. Each still has every write that it acknowledged.
func TestKilled(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	names := []string{"a", "b", "c"}
	all := make([]*writerProcess, len(names))
	acknowledged := make([]int, len(names))
	start := func(i int, seed string) {
		all[i] = startWriter(t, names[i], dir, seed)
		if all[i].found < acknowledged[i] {
			t.Errorf("%s has %d of the %d keys that it had acknowledged", names[i], all[i].found, acknowledged[i])
		}
	}
	for i := range names {
		start(i, seedOf(all, i))
	}
	for round := range fixture.Size(2, 6) {
		victims := []int{round % 3}
		if round%2 == 1 {
			victims = []int{0, 1, 2}
		}
		for _, i := range victims {
			testutil.Eventually(t, names[i]+" has written 100 more keys", func() bool {
				return all[i].acknowledged.Load() >= int64(all[i].found+100)
			})
		}
		for _, i := range victims {
			acknowledged[i] = all[i].kill(t)
			all[i] = nil
		}
		for _, i := range victims {
			start(i, seedOf(all, i))
		}
	}
	for _, v := range all {
		v.kill(t)
	}
}
