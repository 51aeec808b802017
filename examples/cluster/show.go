package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

const (
	// convergeTimeout is how long the nodes may take to become equal after the last write.
	convergeTimeout = 30 * time.Second
	// maxSleep is the longest that the writer waits before it looks what else is due.
	maxSleep = 5 * time.Millisecond
	// minWriteGap is how long after a key was written at one node it is written at another
	// one: by then the clocks agree which write is the later one.
	minWriteGap = 2 * time.Millisecond
)

// demo is one run: the writes, the faults, the verdict.
type demo struct {
	fleet   fleet
	plan    plan
	faults  *faults // nil: none
	ledger  *ledger
	monitor *monitor
	script  []step
	out     io.Writer

	begin     time.Time // of the plan; later than it was when the run stood still
	lastWrite time.Time // when the last write returned
	detected  time.Time // when membership had noticed the partition
}

// step is something that happens in a run.
type step struct {
	at float64 // the part of the run that is over by then
	do func(context.Context) error
}

func newDemo(f fleet, p plan, network *faults, out io.Writer) *demo {
	l := newLedger()
	s := &demo{fleet: f, plan: p, faults: network, ledger: l, out: out, monitor: newMonitor(f, l, network, newView(out))}
	victim := f[len(f)-1]
	crash := func(ctx context.Context) error { return s.crash(ctx, victim) }
	restart := func(ctx context.Context) error { return s.restart(ctx, victim) }
	if network == nil {
		s.script = []step{{1. / 2, crash}, {3. / 4, restart}}
		return s
	}
	side := sides(f)
	loss := conditions{packets: packetLoss, connections: connectionLoss}
	both := loss
	both.side = side
	s.script = []step{
		{0.08, s.lossOn(loss)},
		{0.20, s.partition(both)},
		{0.20 + 1./3, s.heal(loss)},
		{0.66, crash},
		{0.80, restart},
		{0.92, s.lossOff},
	}
	return s
}

// run does the run. An error says what went wrong or differs.
func (s *demo) run(ctx context.Context) error {
	if err := s.waitForMembers(ctx); err != nil {
		return err
	}
	s.begin = time.Now()
	s.monitor.start(s.begin, fmt.Sprintf("%d nodes, %v", len(s.fleet), s.plan))
	defer func() { s.monitor.close(time.Now()) }()
	if err := s.write(ctx); err != nil {
		return err
	}
	return s.waitForConvergence(ctx)
}

// waitForMembers waits until every node sees all others.
func (s *demo) waitForMembers(ctx context.Context) error {
	err := poll(ctx, convergeTimeout, func() bool {
		for _, m := range s.fleet {
			if m.node.Status().Peers != len(s.fleet)-1 {
				return false
			}
		}
		return true
	})
	if err != nil {
		return fmt.Errorf("the nodes did not discover each other: %w", err)
	}
	return nil
}

// write does each write when it is due, and the steps of the script in between.
func (s *demo) write(ctx context.Context) error {
	for i := 0; i < s.plan.total; {
		now := time.Now()
		s.monitor.tick(now)
		for len(s.script) > 0 && s.plan.reached(s.script[0].at, i, now.Sub(s.begin)) {
			if err := s.script[0].do(ctx); err != nil {
				return err
			}
			s.script = s.script[1:]
		}
		if s.plan.expired(now.Sub(s.begin)) {
			return nil
		}
		if wait := time.Until(s.begin.Add(time.Duration(i) * s.plan.interval)); wait > 0 {
			if err := sleep(ctx, min(wait, maxSleep)); err != nil {
				return err
			}
			continue
		}
		if err := s.set(ctx, i); err != nil {
			return err
		}
		i++
	}
	return nil
}

// set does the i-th write. A key has a node where it is written, and the next one
// stands in for that while it does not run.
func (s *demo) set(ctx context.Context, i int) error {
	home, e := s.plan.entry(i)
	m := s.fleet[home%len(s.fleet)]
	for !m.up() {
		home++
		m = s.fleet[home%len(s.fleet)]
	}
	if before, ok := s.ledger.values[e.key]; ok && before.by != m {
		if err := sleep(ctx, time.Until(before.at.Add(minWriteGap))); err != nil {
			return err
		}
	}
	w := writeRecord{value: e.value, by: m, at: time.Now()}
	if err := m.keys.Set(ctx, e.key, e.value); err != nil {
		return fmt.Errorf("%s: write %q: %w", m.name, e.key, err)
	}
	s.lastWrite = time.Now()
	status := m.node.Status()
	s.ledger.add(e.key, w, clock.Dot{Replica: status.Self, Version: status.Vector.Version(status.Self)})
	return nil
}

// logEvent enters an event.
func (s *demo) logEvent(format string, args ...any) {
	s.monitor.addEvent(time.Now(), fmt.Sprintf(format, args...))
}

func (s *demo) crash(ctx context.Context, m *member) error {
	if err := s.fleet.crash(ctx, m); err != nil {
		return err
	}
	s.logEvent("%s crashes", m.name)
	return nil
}

func (s *demo) restart(ctx context.Context, m *member) error {
	if err := s.fleet.start(ctx, m); err != nil {
		return fmt.Errorf("%s: restart failed: %w", m.name, err)
	}
	s.logEvent("%s is back with no data", m.name)
	s.monitor.expectWrites(time.Now(), "the restart of "+m.name)
	return nil
}

// waitForConvergence waits until all nodes are equal, and says so or what differs.
func (s *demo) waitForConvergence(ctx context.Context) error {
	keys := len(s.ledger.keys)
	err := poll(ctx, convergeTimeout, func() bool {
		s.monitor.tick(time.Now())
		return converged(s.fleet, keys)
	})
	took := time.Since(s.lastWrite)
	if err == nil {
		// Membership may heal later than the data. Wait to report that, too; it is not part of the verdict.
		_ = poll(ctx, convergeTimeout, func() bool {
			s.monitor.tick(time.Now())
			return len(s.monitor.goals) == 0
		})
	}
	if err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	s.monitor.close(time.Now())
	if diffs := differences(s.fleet, s.ledger); len(diffs) > 0 || err != nil {
		for _, d := range diffs {
			fmt.Fprintln(s.out, d)
		}
		return fmt.Errorf("not converged %v after the last write", took.Round(time.Millisecond))
	}
	fmt.Fprintf(s.out, "converged: %d nodes, %d keys, %d ms after the last write\n", len(s.fleet), keys, took.Milliseconds())
	return nil
}
