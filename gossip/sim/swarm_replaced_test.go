package sim_test

import (
	"flag"
	"fmt"
	"io"
	"math/rand"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

var replacedSeeds = flag.Int("replaced-seeds", 1, "how many seeds the swarm of replaced nodes tries")

// replacement is a process whose place another one has taken, and who hands over what only it has.
type replacement struct {
	rng   *rand.Rand
	old   *sim.Replaced // nil: there is none now
	heir  *sim.Node     // nil: it has not woken up
	given bool
	heirs int
}

// isHeir reports whether a node is there to hand over: then it has no models.
func isHeir(node string) bool { return strings.HasPrefix(node, "heir") }

// next does the next step now and then.
func (r *replacement) next(s *swarm) {
	switch {
	case !chance(r.rng, 4):
	case r.old == nil:
		r.old = pick(r.rng, s.Nodes()...).Replace()
		s.died = true
	case r.heir == nil:
		r.heirs++
		r.heir, r.given = s.Join(fmt.Sprint("heir", r.heirs)), false
	case !r.heir.Up():
		r.old, r.heir = nil, nil
	case !r.given && !r.heir.Engine().IsJoining(r.heir.Clock()):
		r.given = true
		if r.old.HandOver(r.heir) > 0 {
			s.seen["handed over"]++
		}
	case r.heir.Engine().HasPassedOn() || chance(r.rng, 4):
		s.Leave(r.heir)
	}
}

// Processes are replaced, wake up, and hand over what only they have: every invariant holds all
// the same.
func TestSwarmOfReplaced(t *testing.T) {
	t.Parallel()
	eachSeed(t, "replaced-seeds", *replacedSeeds, func(seed int64, trace io.Writer) (*swarm, error) {
		s, err := newSwarm(seed, weakness{}, trace)
		if err != nil {
			return nil, err
		}
		s.replaced = &replacement{rng: rand.New(rand.NewSource(seed))}
		return s, s.run()
	}).expect(t, 5, "handed over")
}
