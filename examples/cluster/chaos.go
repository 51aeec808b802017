package main

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// minPartitionShown is how long a partition lasts after the nodes have detected it. That is enough
// for every view to print one row per node.
const minPartitionShown = 1200 * time.Millisecond

// sides assigns two fifths of the nodes to side A, and the rest to side B. The keys are addresses.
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

// seeOnlyOwnSide reports whether every running node sees as many members as its side has. If side
// is nil, all nodes are on one side.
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

// lossOn returns the step that starts dropping packets and connections.
func (d *demo) lossOn(c conditions) func(context.Context) error {
	return func(context.Context) error {
		d.faults.current.Store(&c)
		d.logEvent("loss on: %v", &c)
		return nil
	}
}

// lossOff is the step that ends all faults.
func (d *demo) lossOff(context.Context) error {
	d.faults.current.Store(new(conditions))
	d.logEvent("loss off: %d packets and connections were lost", d.faults.lost.Load())
	return nil
}

// partition returns the step that splits the network in two.
func (d *demo) partition(c conditions) func(context.Context) error {
	return func(context.Context) error {
		d.faults.current.Store(&c)
		names := make(map[string][]string)
		for _, m := range d.fleet {
			names[c.side[m.addr]] = append(names[c.side[m.addr]], m.name)
		}
		d.logEvent("partition: A is %s, B is %s", strings.Join(names["A"], " "), strings.Join(names["B"], " "))
		d.monitor.expect(time.Now(), "each side has marked the other as failed", "the partition", func() bool {
			apart := d.fleet.seeOnlyOwnSide(c.side)
			if apart {
				d.detected = time.Now()
			}
			return apart
		})
		return nil
	}
}

// heal returns the step that ends the partition. In a short run, it pauses the plan until the nodes
// have detected the partition and the view has shown that.
func (d *demo) heal(c conditions) func(context.Context) error {
	return func(ctx context.Context) error {
		begin := time.Now()
		err := poll(ctx, convergeTimeout, func() bool {
			d.monitor.tick(time.Now())
			return !d.detected.IsZero() && time.Since(d.detected) >= minPartitionShown
		})
		if err != nil {
			return fmt.Errorf("the nodes did not detect the partition: %w", err)
		}
		d.begin = d.begin.Add(time.Since(begin))
		d.faults.current.Store(&c)
		now := time.Now()
		d.monitor.addEvent(now, fmt.Sprintf("healed: the partition blocked %d packets and connections", d.faults.blocked.Load()))
		d.monitor.expectWrites(now, "the partition healed")
		d.monitor.expect(now, "all nodes see each other again", "the partition healed", func() bool { return d.fleet.seeOnlyOwnSide(nil) })
		return nil
	}
}
