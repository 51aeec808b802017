package modeltest

import (
	"math/rand/v2"
	"slices"
)

// plan is the schedule of a history: when each replica writes and receives updates. The content of
// a write depends on the writer's state and on the step's own seed, so removing one step does not
// change the meaning of the others.
type plan struct {
	seed     uint64
	replicas int
	steps    []step
}

// step is either a write by one replica or the delivery of a batch to it.
type step struct {
	at    int // the replica that writes or receives
	write bool

	seed   uint64 // seed of the write
	millis int64  // the writer's wall clock, which may step back

	from     int    // the replica that sends the batch
	author   int    // the replica whose updates the batch carries
	through  int    // the batch's last version, if the sender knows that many
	lateMask uint64 // bit v%64 is set if version v is sent even though it is superseded
}

const allVersions = 1 << 30

// newPlan generates a random plan.
func newPlan(seed uint64, replicas, writes int) plan {
	rng := rand.New(rand.NewPCG(mix(seed), 0))
	p := plan{seed: seed, replicas: 1}
	if replicas > 1 && rng.IntN(8) > 0 {
		p.replicas = 2 + rng.IntN(replicas-1)
	}
	writes = 1 + rng.IntN(writes)
	deliveriesPerWrite := 1 + rng.IntN(4)
	for writes > 0 {
		at := rng.IntN(p.replicas)
		if p.replicas == 1 || rng.IntN(deliveriesPerWrite+1) == 0 {
			writes--
			p.steps = append(p.steps, step{at: at, write: true, seed: rng.Uint64(), millis: 1 + rng.Int64N(3)})
			continue
		}
		s := step{
			at: at, from: (at + 1 + rng.IntN(p.replicas-1)) % p.replicas,
			author: rng.IntN(p.replicas), through: allVersions,
		}
		if rng.IntN(3) == 0 {
			s.through = 1 + rng.IntN(6)
		}
		switch rng.IntN(4) {
		case 0:
			s.lateMask = rng.Uint64()
		case 1:
			s.lateMask = ^s.lateMask
		}
		p.steps = append(p.steps, s)
	}
	return p
}

// mix decorrelates adjacent seeds (splitmix64).
func mix(z uint64) uint64 {
	z += 0x9e3779b97f4a7c15
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

const (
	shrinkTries = 8   // random orders tried per law while shrinking
	shrinkRuns  = 800 // maximum number of smaller plans to try
)

// shrink returns a smaller plan that fails in the same way. It removes steps, in large groups
// first, and then simplifies the remaining ones, until it makes no progress.
func shrink(p plan, fails func(plan, int) bool) plan {
	runs := 0
	try := func(steps []step) bool {
		runs++
		if runs > shrinkRuns {
			return false
		}
		q := p
		q.steps = steps
		if !fails(q, shrinkTries) {
			return false
		}
		p = q
		return true
	}
	for progress := true; progress && runs <= shrinkRuns; {
		progress = false
		for n := max(len(p.steps)/2, 1); n > 0; n /= 2 {
			for i := len(p.steps) - n; i >= 0; i-- {
				if i+n <= len(p.steps) && try(slices.Concat(p.steps[:i], p.steps[i+n:])) {
					progress = true
				}
			}
		}
		for i := range p.steps {
			for _, simpler := range simplify(p.steps[i]) {
				steps := slices.Clone(p.steps)
				steps[i] = simpler
				if try(steps) {
					progress = true
					break
				}
			}
		}
	}
	return p
}

// simplify returns simpler variants of s, simplest first.
func simplify(s step) []step {
	var forms []step
	add := func(change func(*step)) {
		simpler := s
		change(&simpler)
		if simpler != s {
			forms = append(forms, simpler)
		}
	}
	if s.write {
		add(func(s *step) { s.millis = 1 })
		for seed := range min(s.seed, 4) {
			add(func(s *step) { s.seed = seed })
		}
		return forms
	}
	add(func(s *step) { s.lateMask = ^uint64(0) })
	add(func(s *step) { s.through = allVersions })
	return forms
}
