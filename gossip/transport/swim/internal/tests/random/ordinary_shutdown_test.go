//go:build long

package random

import (
	"slices"
	"time"
)

// In a shutdown, every server stops, and none crashes. So a write may be lost only if a stop says
// so, or if the cluster was only in memory; see outcomes.discard.

// playShutdown stops all servers in a random order, starts them again, and checks their data.
func (op *operator) playShutdown() {
	op.onStep = func() {} // regular writes would hide a stop that misjudges the last one
	servers := some(op.rand, op.in(serving), len(op.in(serving)))
	if op.oneIn(4) {
		op.stopSettled(servers)
	} else {
		op.stopBusy(servers)
	}

	op.heal()
	op.onStep = op.client.step
	op.busySince = time.Now()
	op.startAll(servers)
	op.recover()
}

// stopSettled makes the servers of a healthy, idle cluster leave. None may report an error, unless
// a machine is gone without having left, because that one may still be running.
func (op *operator) stopSettled(servers []*server) {
	op.history.notef("the settled cluster shuts down")
	op.pass(2 * callTimeout)
	isMissing := func(m *machine) bool { return m.gone && !m.server.left }
	isComplete := !slices.ContainsFunc(op.machines, isMissing)

	op.stopEach(servers, func(s *server) { op.beginStop(s, byLeave) })
	for _, s := range servers {
		if s.stopErr != nil && isComplete {
			op.oracle.failf(falseLoss, "Leave of %s in a settled cluster: %v", s, s.stopErr)
		}
	}
}

// stopBusy stops servers in any way, while the client writes, and sometimes during a partition.
func (op *operator) stopBusy(servers []*server) {
	op.history.notef("the cluster shuts down")
	if op.oneIn(3) {
		op.split()
		op.writeSome()
		op.pass(pick(op.rand, []time.Duration{0, time.Second, time.Minute, minIdle}))
	}

	exits := pick(op.rand, [][]exit{{byLeave}, {byClose}, {byLeave, byClose, byDecommission}})
	op.stopEach(servers, func(s *server) {
		how := pick(op.rand, exits)
		if how == byDecommission && op.isSeed(s.machine) {
			how = byLeave
		}
		op.writeSome()
		op.beginStop(s, how)
	})
}

// stopEach calls begin for each server, with random gaps, and waits until all have stopped. The
// stops overlap in half of the shutdowns.
func (op *operator) stopEach(servers []*server, begin func(*server)) {
	longest := 5 * time.Minute / time.Duration(len(servers))
	maxGap := pick(op.rand, []time.Duration{0, 5 * time.Millisecond, 200 * time.Millisecond, 5 * time.Second, longest})
	overlaps := op.oneIn(2)
	for _, s := range servers {
		begin(s)
		if !overlaps {
			op.awaitStopsClosely()
		}
		if maxGap > 0 {
			op.pass(time.Duration(op.rand.Int64N(int64(maxGap))))
		}
	}
	op.awaitStops()
}

// awaitStopsClosely is like awaitStops, but returns right after the last stop.
func (op *operator) awaitStopsClosely() {
	for begin := time.Now(); len(op.in(leaving)) > 0 && time.Since(begin) < leaveTimeout; {
		op.pass(10 * time.Millisecond)
	}
	op.awaitStops()
}

// writeSome sets or deletes up to two keys, on servers that have not begun to stop.
func (op *operator) writeSome() {
	for range op.rand.IntN(3) {
		s := pick(op.rand, op.in(serving))
		if len(op.client.live) > 0 && op.oneIn(3) {
			op.pass(2 * time.Millisecond) // the delete must be later than the write
			op.client.delete(s, pick(op.rand, op.client.live))
		} else {
			op.client.set(s, op.client.newKey("k"))
		}
	}
}
