//go:build long

package outages

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func TestRandomOutages(t *testing.T) {
	for seed := *first; seed < *first+*seeds; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { play(t, randomScenario(seed), seed) })
	}
}

func randomScenario(seed uint64) scenario {
	r := rand.New(rand.NewPCG(seed, 2))
	s := scenario{
		setup:     setup{nodes: 3 + r.IntN(3), stored: r.IntN(2) == 0, inGroup: r.IntN(3) == 0},
		workloads: pick(r, []workload{queue}, []workload{sessions}, []workload{cache}, []workload{leases}, mixed),
		past:      pick(r, busy, unused, past{busy: busy.busy, quiet: between(r, time.Minute, 12*time.Minute)}),
		script:    randomScript,
	}

	s.setup.spaces = pick(r, 1, 1, 8, 60)
	s.workloads = append(slices.Clone(s.workloads), tokens, oldTokens)
	return s
}

// randomScript plays an outage, and sometimes a second one.
func randomScript(r *run) {
	minority := randomMinority(r)
	length := randomLength(r.rand)
	r.outage(minority, length, randomEvents(r, length)...)
	switch r.rand.IntN(4) {
	case 0: // the same nodes return only briefly
		r.stayConnected(between(r.rand, 3*time.Second, 30*time.Second))
		minority = r.cluster.successors(minority)
	case 1:
		r.settle()
		minority = randomMinority(r)
	default:
		return
	}
	length = randomLength(r.rand)
	r.outage(minority, length, randomEvents(r, length)...)
}

// randomMinority chooses fewer than half of the nodes. It sometimes adds a node that has never written, and chooses it.
func randomMinority(r *run) []*node {
	nodes := r.cluster.majority()
	if len(nodes) < 5 && r.rand.IntN(4) == 0 {
		reader := r.addReader()
		r.client.serve(pick(r.rand, 0, 5*time.Second, 40*time.Second))
		return []*node{reader}
	}
	r.rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	return nodes[:1+r.rand.IntN((len(nodes)-1)/2)]
}

func randomLength(r *rand.Rand) time.Duration {
	return pick(r,
		between(r, 40*time.Second, 2*time.Minute),
		between(r, time.Minute, 4*time.Minute),
		between(r, 4*time.Minute, nearLimit),
		between(r, nearLimit-15*time.Second, nearLimit),
		between(r, removeAfter, removeAfter+40*time.Second),
		between(r, removeAfter, removeAfter+4*time.Minute),
	)
}

// randomEvents chooses up to two events. They start early enough not to push the outage past removeAfter.
func randomEvents(r *run, length time.Duration) []event {
	const maxEventTime = time.Minute
	count := r.rand.IntN(3)
	var events []event
	for range count {
		stop := pick[ending](r.rand, leave, crash)
		flap := returnBriefly(between(r.rand, tick, 3*time.Second), pick[int64](r.rand, 1e4, 1e5, 1e6))
		choices := []event{restartOne(stop), restartOthers(stop), replaceOthers(stop), flap}
		if r.cluster.setup.stored {
			choices = append(choices, restartMinority)
		}
		maxDelay := max(length/time.Duration(count)-maxEventTime, 10*time.Second)
		events = append(events, wait(between(r.rand, 0, maxDelay)), pick(r.rand, choices...))
	}
	return events
}

// successors returns the running nodes that have the names of the given ones, which may have restarted.
func (c *cluster) successors(nodes []*node) []*node {
	names := map[string]bool{}
	for _, n := range nodes {
		names[n.name] = true
	}
	return c.filter(func(n *node) bool { return names[n.name] })
}
