//go:build long

package overload

import (
	"flag"
	"fmt"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

var (
	firstSeed = flag.Uint64("first", 1, "first seed")
	seeds     = flag.Uint64("seeds", uint64(len(events)), "number of seeds; consecutive seeds have different events")
)

func TestMain(m *testing.M) { fixture.Main(m) }

func TestRandomBacklogs(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			s := randomScenario(seed)
			t.Logf("%+v", s)
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("replay: go test -tags long ./gossip/internal/tests/overload -run TestRandomBacklogs -full=%t -first %d -seeds 1",
						fixture.Size(false, true), seed)
				}
			})

			bubble.Test(t, func(t *testing.T) {
				c := newCluster(t, s)
				c.play(c.members)
			})
		})
	}
}
