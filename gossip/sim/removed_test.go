package sim_test

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// What was removed from a text by somebody who saw it does not come back, whatever breaks: each
// character is inserted once in a swarm.
func TestSwarmRemovedTextStaysAway(t *testing.T) {
	t.Parallel()
	eachSeed(t, "model-seeds", *modelSeeds, func(seed int64, trace io.Writer) (*swarm, error) {
		next, gone := 'a', map[rune]bool{}
		w := workload{
			fresh: func() model.Handle { return new(model.Text) },
			write: func(s *swarm, h model.Model) error {
				m := h.(*model.Text)
				n := m.Len("t")
				at := s.rng.Intn(n + 1)
				switch s.rng.Intn(10) {
				case 0:
					return m.Tend(ctx)
				case 1, 2, 3, 4:
					k := min(n-at, s.rng.Intn(6))
					removed := m.Slice("t", at, k)
					err := m.Remove(ctx, "t", at, k)
					for _, c := range removed {
						gone[c] = gone[c] || err == nil
					}
					return err
				case 5, 6:
					at = n
				}
				var b strings.Builder
				for range 1 + s.rng.Intn(3) {
					b.WriteRune(next)
					next++
				}
				return m.Insert(ctx, "t", at, b.String())
			},
			show: func(h model.Model) any { return h.(*model.Text).Get("t") },
		}
		s, err := newModelSwarm(seed, fewNodes(seed), map[string]workload{"a": w}, trace)
		if err != nil {
			return nil, err
		}
		// No node loses what it has written, and no clock is wrong: all that is known to somebody stays.
		s.faults = []func(*swarm){nil, nil, nil, (*swarm).split, (*swarm).pause, func(s *swarm) { s.Replay(5) }}
		if err := s.run(); err != nil {
			return s.swarm, err
		}
		for _, n := range s.Nodes() {
			if !n.Up() || !n.Engine().Clean() {
				continue
			}
			for _, c := range w.show(n.Model("a")).(string) {
				if gone[c] {
					return s.swarm, fmt.Errorf("%s shows %q, which was removed", n.Name(), c)
				}
			}
		}
		return s.swarm, nil
	})
}
