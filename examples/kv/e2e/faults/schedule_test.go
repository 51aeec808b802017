//go:build system && linux

package faults

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"
)

// hosts is the size of a cluster.
const hosts = 5

// An action is a kind of step in a schedule.
type action string

const (
	partition action = "partition" // split the hosts into sides
	heal      action = "heal"      // end the partition
	collect   action = "collect"   // wait until a tombstone written in this partition is collected
	kill      action = "kill"      // send SIGKILL to the daemons, all at once
	stop      action = "stop"      // send SIGTERM to the daemons, one after another
	pause     action = "pause"     // send SIGSTOP to the daemons
	revive    action = "revive"    // restart or resume the daemons that are down, in the given order
	replace   action = "replace"   // give each host in turn a daemon with a new name and an empty directory
	wait      action = "wait"      // let the clients work
	verify    action = "verify"    // stop the clients, let the cluster converge, and check the history
)

type step struct {
	action action
	hosts  []int
	sides  [hosts]int    // for partition: the side of each host
	time   time.Duration // for wait: how long; for collect: how long at most
	crash  bool          // for replace: the first daemon gets SIGKILL instead of SIGTERM
}

func (s step) String() string {
	switch {
	case s.action == partition:
		sides := make([][]int, slices.Max(s.sides[:])+1)
		for host, side := range s.sides {
			sides[side] = append(sides[side], host)
		}
		return fmt.Sprint(s.action, " ", sides)
	case s.crash:
		return fmt.Sprint(s.action, " ", s.hosts, ", the first after a crash")
	case s.hosts != nil:
		return fmt.Sprint(s.action, " ", s.hosts)
	case s.time > 0:
		return fmt.Sprint(s.action, " ", s.time)
	}
	return string(s.action)
}

// newSchedule returns the steps for a seed. Each round starts with a partition in which the majority
// collects tombstones, continues with overlapping faults in random order, and ends with a rolling
// replacement in the healed cluster.
func newSchedule(seed uint64, rounds int) []step {
	p := planner{rand: rand.New(rand.NewPCG(seed, 0))}
	for round := range rounds {
		// The majority of a new cluster must collect. Later, the voters may be changing just when
		// the partition starts, and then neither side has to.
		limit := waitTimeout
		if round > 0 {
			limit = 20 * time.Second
		}
		p.add(step{action: wait, time: time.Second}, p.split(1+p.rand.IntN(2)), step{action: collect, time: limit})
		faults := []step{
			p.split(2),
			{action: kill, hosts: p.randomHosts(1, hosts-1)},
			{action: kill, hosts: p.randomHosts(hosts, hosts)},
			{action: stop, hosts: p.randomHosts(1, hosts)},
			{action: pause, hosts: p.randomHosts(1, 3)},
		}
		if round > 0 { // keep a schedule of one round short
			faults = append(faults, p.split(1+p.rand.IntN(2), p.rand.IntN(3)), step{action: heal})
		}
		p.rand.Shuffle(len(faults), reflect.Swapper(faults))
		for _, fault := range faults {
			p.inject(fault, round > 0 && p.rand.IntN(3) == 0)
		}
		p.add(step{action: heal})
		p.revive()
		p.add(step{action: verify}, step{action: wait, time: time.Second})
		p.add(step{action: replace, hosts: p.randomHosts(2, 3), crash: p.rand.IntN(2) == 0}, step{action: verify})
	}
	return p.steps
}

type planner struct {
	rand  *rand.Rand
	steps []step
	down  []int // the hosts that are killed, stopped, or paused
}

func (p *planner) add(steps ...step) { p.steps = append(p.steps, steps...) }

// randomHosts returns between minCount and maxCount hosts in random order.
func (p *planner) randomHosts(minCount, maxCount int) []int {
	return p.rand.Perm(hosts)[:minCount+p.rand.IntN(maxCount-minCount+1)]
}

// split returns a partition that cuts off groups of the given sizes.
func (p *planner) split(sizes ...int) step {
	s := step{action: partition}
	order := p.rand.Perm(hosts)
	for i, size := range sizes {
		for _, host := range order[:size] {
			s.sides[host] = i + 1
		}
		order = order[size:]
	}
	return s
}

// inject adds a fault. A long one lasts until the other daemons have noticed it and collected
// tombstones. Hosts that are down sometimes stay down during the next fault.
func (p *planner) inject(fault step, long bool) {
	if slices.ContainsFunc(fault.hosts, func(host int) bool { return slices.Contains(p.down, host) }) {
		p.revive()
	}
	p.down = append(p.down, fault.hosts...)
	duration := time.Duration(200+p.rand.IntN(1500)) * time.Millisecond
	if long {
		duration += 8 * time.Second
	}
	p.add(fault, step{action: wait, time: duration})
	if p.rand.IntN(2) == 0 {
		p.revive()
	}
}

func (p *planner) revive() {
	if len(p.down) > 0 {
		p.rand.Shuffle(len(p.down), reflect.Swapper(p.down))
		p.add(step{action: revive, hosts: p.down})
		p.down = nil
	}
}

func TestSchedule(t *testing.T) {
	for seed := range uint64(200) {
		steps := newSchedule(seed, 3)
		if !reflect.DeepEqual(steps, newSchedule(seed, 3)) || reflect.DeepEqual(steps, newSchedule(seed+1, 3)) {
			t.Fatalf("seed %d: want the same schedule each time, and a different one for the next seed", seed)
		}
		var down [hosts]bool
		for i, s := range steps {
			if (s.action == verify || s.action == replace) && down != [hosts]bool{} {
				t.Fatalf("seed %d: a host is down in step %d of %v", seed, i, steps)
			}
			for _, host := range s.hosts {
				if down[host] != (s.action == revive) {
					t.Fatalf("seed %d: step %d does not apply to host %d in %v", seed, i, host, steps)
				}
				down[host] = s.action != revive && s.action != replace
			}
		}
	}
}
