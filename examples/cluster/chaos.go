package main

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// minPartitionShown is how long the lists of members show the partition at least: for a row
// of each node.
const minPartitionShown = 1200 * time.Millisecond

// sides splits a fleet in two, by address: two fifths are A, the rest is B.
func sides(f fleet) map[string]string {
	side := make(map[string]string, len(f))
	for i, m := range f {
		side[m.addr] = "B"
		if i < max(1, len(f)*2/5) {
			side[m.addr] = "A"
		}
	}
	return side
}

// seeOnlyOwnSide reports whether all nodes that run take just their own side for alive.
func (f fleet) seeOnlyOwnSide(side map[string]string) bool {
	size := make(map[string]int)
	for _, m := range f {
		if m.up() {
			size[side[m.addr]]++
		}
	}
	for _, m := range f {
		if m.up() && m.node.Status().Peers+1 != size[side[m.addr]] {
			return false
		}
	}
	return true
}

// lossOn is the step that makes the network lose packets and connections.
func (s *demo) lossOn(c conditions) func(context.Context) error {
	return func(context.Context) error {
		s.faults.current.Store(&c)
		s.logEvent("loss on: %v", &c)
		return nil
	}
}

// lossOff is the step that ends all faults.
func (s *demo) lossOff(context.Context) error {
	s.faults.current.Store(new(conditions))
	s.logEvent("loss off: %d packets and connections were lost", s.faults.lost.Load())
	return nil
}

// partition is the step that cuts the network in two.
func (s *demo) partition(c conditions) func(context.Context) error {
	return func(context.Context) error {
		s.faults.current.Store(&c)
		names := make(map[string][]string)
		for _, m := range s.fleet {
			names[c.side[m.addr]] = append(names[c.side[m.addr]], m.name)
		}
		s.logEvent("partition: A is %s, B is %s", strings.Join(names["A"], " "), strings.Join(names["B"], " "))
		s.monitor.expect(time.Now(), "each side has marked the other as failed", "the partition", func() bool {
			apart := s.fleet.seeOnlyOwnSide(c.side)
			if apart {
				s.detected = time.Now()
			}
			return apart
		})
		return nil
	}
}

// heal is the step that ends the partition. A short run stands still here until
// membership has noticed that there is one, and the rows have shown it.
func (s *demo) heal(c conditions) func(context.Context) error {
	return func(ctx context.Context) error {
		begin := time.Now()
		err := poll(ctx, convergeTimeout, func() bool {
			s.monitor.tick(time.Now())
			return !s.detected.IsZero() && time.Since(s.detected) >= minPartitionShown
		})
		if err != nil {
			return fmt.Errorf("the nodes did not detect the partition: %w", err)
		}
		s.begin = s.begin.Add(time.Since(begin))
		s.faults.current.Store(&c)
		now := time.Now()
		s.monitor.addEvent(now, fmt.Sprintf("healed: the partition blocked %d packets and connections", s.faults.blocked.Load()))
		s.monitor.expectWrites(now, "the partition healed")
		s.monitor.expect(now, "all nodes see each other again", "the partition healed", func() bool { return s.fleet.seeOnlyOwnSide(nil) })
		return nil
	}
}
