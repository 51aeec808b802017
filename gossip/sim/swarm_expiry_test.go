//go:build long

package sim_test

import (
	"flag"
	"fmt"
	"io"
	"maps"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var expirySeeds = flag.Int("expiry-seeds", 2, "how many seeds TestSwarmOfExpiries tries")

// expiringMap is a map of values with a TTL. Len is a count that the model corrects as each value
// expires, so it is wrong if the model is read or changed in the middle of a split expiry.
var expiringMap = workload{
	func() model.Handle { return new(model.Map[int]) },
	func(s *swarm, h model.Model) error {
		m, key := h.(*model.Map[int]), randomName(s)
		if got, want := m.Len(), len(maps.Collect(m.All())); got != want {
			return fmt.Errorf("Len = %d, but All yields %d keys", got, want)
		}

		if chance(s.rng, 8) {
			return m.Delete(ctx, key)
		}
		return m.SetTTL(ctx, key, s.rng.Intn(1000), randomTTL(s))
	},
	func(h model.Model) any {
		m := h.(*model.Map[int])
		return fmt.Sprint(m.Len(), maps.Collect(m.All()))
	},
}

// The values of several writers expire at exactly the same time, and each call expires only one of
// them. The invariants hold while messages, reads, and writes fall between those calls.
func TestSwarmOfExpiries(t *testing.T) {
	t.Parallel()
	of := map[string]workload{
		"counter":  workloads["counter that expires"],
		"map":      expiringMap,
		"register": workloads["register that expires"],
		"set":      workloads["set that expires"],
	}
	runs := eachSeed(t, "expiry-seeds", *expirySeeds, func(seed int64, trace io.Writer) (*swarm, error) {
		s, err := newModelSwarm(seed, 3+int(seed%3), of, trace, func(cfg *sim.Config) {
			cfg.Engine.MaxExpire = 1
			if seed%2 == 1 {
				cfg.Disk = &sim.Disk{Lag: 4}
			}
		})
		if err != nil {
			return nil, err
		}

		s.sharesExpiry = true
		s.keys = 6
		s.burst = 12
		s.pace = 100 * time.Millisecond
		return s.swarm, s.run()
	})
	runs.expect(t, 2, "expiry split", "message waited for expiry")
}
