//go:build long

package sim_test

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// withPastWriters returns a swarm of models in which writers are often replaced, and reports are frequent
// enough for contexts to drop those writers. Partitions last long enough to exclude nodes. Some seeds
// add disks, or a node that relays space "a" until the end.
func withPastWriters(of map[string]workload) scenario {
	return func(seed int64, trace io.Writer) (*swarm, error) {
		s, err := newModelSwarm(seed, 3+int(seed%3), of, trace, func(cfg *sim.Config) {
			cfg.Engine.RemoveAfter = time.Second
			cfg.Engine.ReportInterval = 200 * time.Millisecond
			cfg.Detect = 500 * time.Millisecond
			if seed%4 >= 2 {
				cfg.Disk = &sim.Disk{Lag: 4}
			}
			cfg.Spaces = func(node string) []string {
				if seed%2 == 1 && node == "n1" {
					return []string{"b"}
				}
				return []string{"a", "b"}
			}
		})
		if err != nil {
			return nil, err
		}
		s.relays = 1
		s.pace = time.Second
		s.keys = pick(s.rng, 2, 20)
		heal := func(s *swarm) { s.Heal() }
		replace := func(s *swarm) {
			s.join()
			pick(s.rng, s.crash, s.leave)()
		}
		s.faults = append(make([]func(*swarm), 24), heal, heal, (*swarm).partition, (*swarm).bounce, (*swarm).revive, replace)
		return s.swarm, s.run()
	}
}

func TestSwarmOfContexts(t *testing.T) {
	t.Parallel()
	of := map[string]workload{"a": workloads["register"], "b": workloads["set that expires"]}
	runs := eachSeed(t, "model-seeds", *modelSeeds, withPastWriters(of))
	runs.expect(t, 10, "update omitted from a context")
}

// eagerRegister omits everything from its contexts but the updates that it replaces.
type eagerRegister struct{ model.Register[int] }

func (m *eagerRegister) Bind(h model.Host) error { return m.Register.Bind(eagerHost{h}) }

type eagerHost struct{ model.Host }

func (h eagerHost) Write(ctx context.Context, wait bool, f func(*model.Tx) error) error {
	return h.Host.Write(ctx, wait, func(tx *model.Tx) error {
		tx.NeededContext = func(*model.Update) clock.Vector { return clock.Vector{} }
		return f(tx)
	})
}

func TestSwarmFindsEagerContexts(t *testing.T) {
	w := workloads["register"]
	eager := workload{
		newModel: func() model.Handle { return new(eagerRegister) },
		write:    func(s *swarm, m model.Model) error { return w.write(s, &m.(*eagerRegister).Register) },
		show:     func(m model.Model) any { return w.show(&m.(*eagerRegister).Register) },
	}
	mutant{"contexts shortened too early", withPastWriters(map[string]workload{"a": eager, "b": eager}), "I6"}.find(t)
}
