package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

const (
	// convergeTimeout limits each wait for the nodes to agree on their members or data.
	convergeTimeout = 30 * time.Second
	// maxSleep is the longest time that the writer sleeps before it checks for other work.
	maxSleep = 5 * time.Millisecond
	// minWriteGap is the minimum time between writes of one key at different nodes. After that
	// time, their timestamps show which one is later.
	minWriteGap = 2 * time.Millisecond
)

// demo performs one run: it writes the input, injects faults, and checks the result.
type demo struct {
	fleet   fleet
	plan    plan
	faults  *faults // nil without -chaos
	ledger  *ledger
	monitor *monitor
	script  []step
	out     io.Writer

	begin     time.Time // origin of the plan's schedule; moves forward by the length of a pause
	lastWrite time.Time // when the last write returned
	detected  time.Time // when all nodes had detected the partition
}

// step is a scheduled fault or recovery.
type step struct {
	at float64 // when it is due, as a fraction of the run
	do func(context.Context) error
}

func newDemo(f fleet, p plan, network *faults, out io.Writer) *demo {
	l := newLedger()
	d := &demo{fleet: f, plan: p, faults: network, ledger: l, out: out, monitor: newMonitor(f, l, network, newView(out))}
	victim := f[len(f)-1]
	crash := func(ctx context.Context) error { return d.crash(ctx, victim) }
	restart := func(ctx context.Context) error { return d.restart(ctx, victim) }
	if network == nil {
		d.script = []step{{1. / 2, crash}, {3. / 4, restart}}
		return d
	}
	side := sides(f)
	loss := conditions{packets: packetLoss, connections: connectionLoss}
	both := loss
	both.side = side
	d.script = []step{
		{0.08, d.lossOn(loss)},
		{0.20, d.partition(both)},
		{0.20 + 1./3, d.heal(loss)},
		{0.66, crash},
		{0.80, restart},
		{0.92, d.lossOff},
	}
	return d
}

// run performs the demo. It returns an error if a step fails or the nodes do not converge.
func (d *demo) run(ctx context.Context) error {
	if err := poll(ctx, convergeTimeout, func() bool { return d.fleet.seeOnlyOwnSide(nil) }); err != nil {
		return fmt.Errorf("the nodes did not discover each other: %w", err)
	}
	d.begin = time.Now()
	d.monitor.start(d.begin, fmt.Sprintf("%d nodes, %v", len(d.fleet), d.plan))
	defer func() { d.monitor.close(time.Now()) }()
	if err := d.write(ctx); err != nil {
		return err
	}
	return d.waitForConvergence(ctx)
}

// write performs each write and each step of the script when it is due.
func (d *demo) write(ctx context.Context) error {
	for i := 0; i < d.plan.total; {
		now := time.Now()
		d.monitor.tick(now)
		for len(d.script) > 0 && d.plan.reached(d.script[0].at, i, now.Sub(d.begin)) {
			if err := d.script[0].do(ctx); err != nil {
				return err
			}
			d.script = d.script[1:]
		}
		if d.plan.expired(now.Sub(d.begin)) {
			return nil
		}
		if wait := time.Until(d.begin.Add(time.Duration(i) * d.plan.interval)); wait > 0 {
			if err := sleep(ctx, min(wait, maxSleep)); err != nil {
				return err
			}
			continue
		}
		if err := d.set(ctx, i); err != nil {
			return err
		}
		i++
	}
	return nil
}

// set performs write i. Each key has a home node, for which the next running node substitutes while
// it is down.
func (d *demo) set(ctx context.Context, i int) error {
	home, e := d.plan.entry(i)
	m := d.fleet[home%len(d.fleet)]
	for !m.up() {
		home++
		m = d.fleet[home%len(d.fleet)]
	}
	if before, ok := d.ledger.values[e.key]; ok && before.by != m {
		if err := sleep(ctx, time.Until(before.at.Add(minWriteGap))); err != nil {
			return err
		}
	}
	w := writeRecord{value: e.value, by: m, at: time.Now()}
	if err := m.keys.Set(ctx, e.key, e.value); err != nil {
		return fmt.Errorf("%s: write %q: %w", m.name, e.key, err)
	}
	d.lastWrite = time.Now()
	status := m.node.Status()
	d.ledger.add(e.key, w, clock.Dot{Replica: status.Self, Version: status.Vector.Version(status.Self)})
	return nil
}

func (d *demo) logEvent(format string, args ...any) {
	d.monitor.addEvent(time.Now(), fmt.Sprintf(format, args...))
}

func (d *demo) crash(ctx context.Context, m *member) error {
	if err := d.fleet.crash(ctx, m); err != nil {
		return err
	}
	d.logEvent("%s crashes", m.name)
	return nil
}

// pause suspends the plan, but not the monitor, until done returns true.
func (d *demo) pause(ctx context.Context, done func() bool) error {
	begin := time.Now()
	err := poll(ctx, convergeTimeout, func() bool {
		d.monitor.tick(time.Now())
		return done()
	})
	d.begin = d.begin.Add(time.Since(begin))
	return err
}

// restart starts a crashed node again. In a short or delayed run, it first waits until the node's
// history shows the outage.
func (d *demo) restart(ctx context.Context, m *member) error {
	if err := d.pause(ctx, func() bool { return d.monitor.hasRecordedOutage(m) }); err != nil {
		return err
	}
	if err := d.fleet.start(ctx, m); err != nil {
		return fmt.Errorf("%s: restart failed: %w", m.name, err)
	}
	d.logEvent("%s is back with no data", m.name)
	d.monitor.expectWrites(time.Now(), "the restart of "+m.name)
	return nil
}

// waitForConvergence waits until all nodes hold the same data, and prints the result or the
// differences.
func (d *demo) waitForConvergence(ctx context.Context) error {
	keys := len(d.ledger.keys)
	err := poll(ctx, convergeTimeout, func() bool {
		d.monitor.tick(time.Now())
		return converged(d.fleet, keys)
	})
	took := time.Since(d.lastWrite)
	if err == nil {
		// Membership may heal later than the data. Wait to report that, too; it is not part of the
		// verdict.
		_ = poll(ctx, convergeTimeout, func() bool {
			d.monitor.tick(time.Now())
			return len(d.monitor.goals) == 0
		})
	}
	if err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	d.monitor.close(time.Now())
	if diffs := differences(d.fleet, d.ledger); len(diffs) > 0 || err != nil {
		for _, diff := range diffs {
			fmt.Fprintln(d.out, diff)
		}
		return fmt.Errorf("not converged %v after the last write", took.Round(time.Millisecond))
	}
	fmt.Fprintf(d.out, "converged: %d nodes, %d keys, %d ms after the last write\n", len(d.fleet), keys, took.Milliseconds())
	return nil
}

// maxDifferences is how many differing keys are printed per node.
const maxDifferences = 5

// nodeState returns a node's number of keys, its state hash, and whether it is clean.
func nodeState(m *member) (keys int, hash [16]byte, clean bool) {
	s := m.node.Status()
	for _, sp := range s.Spaces {
		if sp.Space == space {
			hash = sp.Hash.Bytes()
		}
	}
	return m.keys.Len(), hash, s.Clean
}

// converged reports whether all nodes are clean, have n keys, and have the same state hash. All
// nodes must be running.
func converged(f fleet, n int) bool {
	_, want, _ := nodeState(f[0])
	for _, m := range f {
		if keys, hash, clean := nodeState(m); keys != n || hash != want || !clean {
			return false
		}
	}
	return true
}

// differences compares each node's keys with the ledger, and its state hash with the first node's.
// It returns one line per difference, but at most maxDifferences per node for keys.
func differences(f fleet, l *ledger) []string {
	var diffs []string
	_, first, _ := nodeState(f[0])
	for _, m := range f {
		n := 0
		differ := func(format string, args ...any) {
			n++
			if n <= maxDifferences {
				diffs = append(diffs, m.name+": "+fmt.Sprintf(format, args...))
			}
		}
		for _, key := range l.keys {
			if got, ok := m.keys.Get(key); !ok {
				differ("%q is missing", key)
			} else if want := l.values[key].value; got != want {
				differ("%q is %q, want %q", key, got, want)
			}
		}
		for key := range m.keys.Keys("") {
			if _, ok := l.values[key]; !ok {
				differ("%q was never written", key)
			}
		}
		if n > maxDifferences {
			diffs = append(diffs, fmt.Sprintf("%s: and %d more", m.name, n-maxDifferences))
		}
		_, hash, clean := nodeState(m)
		if hash != first {
			diffs = append(diffs, fmt.Sprintf("%s: state hash %x, %s has %x", m.name, hash, f[0].name, first))
		}
		if !clean {
			diffs = append(diffs, m.name+": not clean")
		}
	}
	return diffs
}

const pollInterval = time.Millisecond

var errTimeout = errors.New("timed out")

// poll waits until done returns true, the timeout passes, or ctx is done.
func poll(ctx context.Context, timeout time.Duration, done func() bool) error {
	deadline := time.Now().Add(timeout)
	for !done() {
		if time.Now().After(deadline) {
			return errTimeout
		}
		if err := sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
	return nil
}

// sleep waits for d, or until ctx is done.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
