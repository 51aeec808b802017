package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

const (
	numKeys      = 137
	timeout      = 30 * time.Second // limits each wait for the nodes
	pollInterval = 2 * time.Millisecond
)

// A demo is one run. A single goroutine writes, injects the faults, and updates the view.
type demo struct {
	options options
	members []*member
	network network // used only with -chaos
	view    *view

	written int               // number of writes so far
	want    map[string]string // the last value of each key, which every node must end up with
}

// A step is a fault or a recovery. No writes are made while it runs.
type step struct {
	at float64 // the fraction of the writes that precede it
	do func(context.Context) error
}

func newDemo(o options, out io.Writer) *demo {
	title := fmt.Sprintf("%d nodes, a write every %v", o.nodes, o.interval.Round(time.Microsecond))
	d := &demo{options: o, view: newView(out, title), want: make(map[string]string)}
	for i := range o.nodes {
		d.members = append(d.members, &member{name: fmt.Sprintf("n%d", i+1), addr: freeAddr()})
	}
	return d
}

// script returns the steps of the run, in order.
func (d *demo) script() []step {
	if !d.options.chaos {
		return []step{
			{0.50, d.crash},
			{0.75, d.restart},
		}
	}
	return []step{
		{0.08, d.startLoss},
		{0.20, d.partition},
		{0.53, d.heal},
		{0.66, d.crash},
		{0.80, d.restart},
		{0.92, d.stopLoss},
	}
}

// run starts the nodes and follows the script. It returns nil if the nodes converge.
func (d *demo) run(ctx context.Context) error {
	for _, m := range d.members {
		if err := d.start(ctx, m); err != nil {
			return err
		}
	}

	took, err := d.play(ctx)
	d.view.show(d.rows()) // the last table stays on the screen, also after an error
	if err != nil {
		return err
	}
	fmt.Fprintf(d.view.out, "converged: %d nodes, %d keys, %d ms after the last write\n",
		len(d.members), len(d.want), took.Milliseconds())
	return nil
}

// play performs the writes and the steps. It returns how long the nodes then took to converge.
func (d *demo) play(ctx context.Context) (time.Duration, error) {
	if _, err := d.await(ctx, "the nodes to find each other", d.connected); err != nil {
		return 0, err
	}

	for _, s := range d.script() {
		if err := d.writeUntil(ctx, s.at); err != nil {
			return 0, err
		}
		if err := s.do(ctx); err != nil {
			return 0, err
		}
	}

	if err := d.writeUntil(ctx, 1); err != nil {
		return 0, err
	}
	return d.await(ctx, "the nodes to converge", d.converged)
}

// writeUntil writes at a steady rate until the given fraction of all writes is done.
func (d *demo) writeUntil(ctx context.Context, fraction float64) error {
	due := time.Now()
	for d.written < int(fraction*float64(d.options.writes)) {
		due = due.Add(d.options.interval)
		if err := d.poll(ctx, func() bool { return !time.Now().Before(due) }); err != nil {
			return err
		}
		if err := d.write(ctx); err != nil {
			return err
		}
	}
	return nil
}

// write performs the next write. Each key has one writer at a time, because either of two
// concurrent writes may win, and the demo could then not tell which value to expect.
func (d *demo) write(ctx context.Context) error {
	i := d.written % numKeys
	key := fmt.Sprintf("key%d", i)
	value := fmt.Sprintf("write %d", d.written)

	writer := d.members[i%len(d.members)]
	if !writer.up() {
		writer = d.members[0]
	}
	if err := writer.data.Set(ctx, key, value); err != nil {
		return fmt.Errorf("%s: write %s: %w", writer.name, key, err)
	}

	d.want[key] = value
	d.written++
	return nil
}

// crash is the step that stops the last member.
func (d *demo) crash(ctx context.Context) error {
	m := d.members[len(d.members)-1]

	// The member has no disk, so a write that it has not passed on would be lost.
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := m.node.Confirm(ctx, gossip.All); err != nil {
		return fmt.Errorf("%s: %w", m.name, err)
	}

	d.view.event("%s crashes", m.name)
	return m.stop()
}

// restart is the step that starts the last member again, and waits until it has caught up.
func (d *demo) restart(ctx context.Context) error {
	m := d.members[len(d.members)-1]
	if err := d.start(ctx, m); err != nil {
		return err
	}
	d.view.event("%s is back with no data", m.name)

	took, err := d.await(ctx, m.name+" to catch up", d.converged)
	if err != nil {
		return err
	}
	d.view.event("%s has caught up, %d ms after its restart", m.name, took.Milliseconds())
	return nil
}

// start starts a member, with the running ones as its seeds.
func (d *demo) start(ctx context.Context, m *member) error {
	var seeds []string
	for _, other := range d.members {
		if other.up() {
			seeds = append(seeds, other.addr)
		}
	}

	var faulty *network
	if d.options.chaos {
		faulty = &d.network
	}
	if err := m.start(ctx, seeds, faulty); err != nil {
		return fmt.Errorf("start %s: %w", m.name, err)
	}
	return nil
}

// stop stops all running members. The data ends with the run, so it does not matter whether a
// member has seen the acknowledgment of its last write before the others stop.
func (d *demo) stop() error {
	var errs []error
	for _, m := range d.members {
		if !m.up() {
			continue
		}
		if err := m.stop(); !errors.Is(err, gossip.ErrNotHandedOver) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// converged reports whether every member is running, and holds exactly the last value of each key.
func (d *demo) converged() bool {
	for _, m := range d.members {
		if !m.up() || m.staleKeys(d.want) > 0 {
			return false
		}
	}
	return true
}

// connected reports whether every member sees all the others. All of them must be running.
func (d *demo) connected() bool {
	for _, m := range d.members {
		if m.sees() != len(d.members) {
			return false
		}
	}
	return true
}

// await is like poll, but gives up after the timeout. It returns how long it waited.
func (d *demo) await(ctx context.Context, what string, done func() bool) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	begin := time.Now()
	if err := d.poll(ctx, done); err != nil {
		return 0, fmt.Errorf("waiting for %s: %w", what, err)
	}
	return time.Since(begin), nil
}

// poll keeps the view up to date until done returns true, or ctx ends.
func (d *demo) poll(ctx context.Context, done func() bool) error {
	for ctx.Err() == nil {
		if d.view.due() {
			d.view.show(d.rows())
		}
		if done() {
			return nil
		}
		time.Sleep(pollInterval)
	}
	return ctx.Err()
}

// rows returns the current state of each member.
func (d *demo) rows() []row {
	var rows []row
	for _, m := range d.members {
		r := row{name: m.name, state: stateDown}
		if m.up() {
			r.state = cmp.Or(d.network.side(m.addr), stateUp)
			r.keys = m.data.Len()
			r.stale = m.staleKeys(d.want)
			r.sees = m.sees()
			r.received = m.node.Status().Stats.UpdatesApplied
		}
		rows = append(rows, r)
	}
	return rows
}
