package probe

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// A workload imitates an application. Its calls never depend on what the nodes return, so every
// release gets the same load. Sizes and rates are proportional to the session's number of keys.
type workload struct {
	newStore func() store // nil if the release lacks the data type
	keys     int          // number of distinct keys that it ever writes
	steps    int          // number of calls of step in the busy period
	fill     func(l *ledger, dice *rand.Rand) error
	step     func(l *ledger, dice *rand.Rand, i int) error
}

// minSize is the least number of keys and of steps. It gives every node something to do.
const minSize = 2 * workloadNodes

// flags is a small map of structs that changes rarely, and that all nodes read often.
func flags(n int) workload {
	keys := max(minSize, n/200)
	return workload{
		newStore: newFlagStore,
		keys:     keys,
		steps:    max(minSize, n*6/1000),
		fill:     fillFirst(keys),
		step: func(l *ledger, dice *rand.Rand, i int) error {
			readRandom(l, dice, 500)
			return l.put(i%workloadNodes, dice.IntN(keys), 0)
		},
	}
}

// cache is a large map whose entries expire at scattered times, also while it is idle.
func cache(n int) workload {
	keys := max(minSize, n/4)
	put := func(l *ledger, dice *rand.Rand, key int) error {
		ttl := time.Second + time.Duration(dice.Int64N(int64(time.Hour)))
		return l.put(key%workloadNodes, key, ttl)
	}

	return workload{
		newStore: newStringStore,
		keys:     keys,
		steps:    max(minSize, n*6/100),
		fill: func(l *ledger, dice *rand.Rand) error {
			for key := range keys {
				if err := put(l, dice, key); err != nil {
					return err
				}
			}
			return nil
		},
		step: func(l *ledger, dice *rand.Rand, _ int) error {
			readRandom(l, dice, 10)
			return put(l, dice, dice.IntN(keys))
		},
	}
}

// queue is a map with few live keys and many tombstones. One node adds a job, and another later
// reads and deletes it.
func queue(n int) workload {
	backlog := max(minSize, n/2000)
	steps := max(2*backlog, n*6/100)
	return workload{
		newStore: newStringStore,
		keys:     backlog + steps,
		steps:    steps,
		fill:     fillFirst(backlog),
		step: func(l *ledger, _ *rand.Rand, oldest int) error {
			worker := (oldest + 1) % workloadNodes
			if !l.read(worker, oldest) {
				return fmt.Errorf("node %d lacks job %d", worker, oldest)
			}
			if err := l.delete(worker, oldest); err != nil {
				return err
			}

			newest := oldest + backlog
			return l.put(newest%workloadNodes, newest, 0)
		},
	}
}

// registry is a PresenceMap in which each node registers, changes, and withdraws its own services.
func registry(n int) workload {
	keys := max(minSize, n/40)
	return workload{
		newStore: newPresenceStore,
		keys:     keys,
		steps:    max(minSize, n*3/100),
		fill:     fillFirst(keys),
		step: func(l *ledger, dice *rand.Rand, i int) error {
			readRandom(l, dice, 20)

			key := dice.IntN(keys)
			owner := key % workloadNodes
			if i%4 == 0 && l.entries[key].isLive() {
				return l.delete(owner, key)
			}
			return l.put(owner, key, 0)
		},
	}
}

// fillFirst returns a function that makes the nodes take turns at writing the first count keys.
func fillFirst(count int) func(*ledger, *rand.Rand) error {
	return func(l *ledger, _ *rand.Rand) error {
		for key := range count {
			if err := l.put(key%workloadNodes, key, 0); err != nil {
				return err
			}
		}
		return nil
	}
}

// readRandom makes the nodes take turns at reading random keys. It ignores the results, because a
// write may still be in flight.
func readRandom(l *ledger, dice *rand.Rand, count int) {
	for i := range count {
		l.read(i%workloadNodes, dice.IntN(len(l.entries)))
	}
}
