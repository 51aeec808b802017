package processes

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/report"
	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/scale/processes/node"
)

const (
	deleteInterval = 2 * time.Second
	maxObservers   = 10 // counting takes CPU time, so only some nodes do it
)

// deletes is a load in which one node deletes keys at a steady rate.
//
// All keys are written beforehand, to an empty map. A tombstone replaces its key's value, so a
// node's number of updates then falls only when it collects tombstones, which it does oldest first.
type deletes struct {
	fleet     *fleet
	keys      int
	timeout   time.Duration
	observers []*process
}

// A collection describes how long tombstones waited. Each tombstone counts once per observer.
type collection struct {
	Deletes     int           `json:"deletes"`
	MeanWait    report.Number `json:"mean_wait_s"`
	LongestWait report.Number `json:"longest_wait_s"`
	Uncollected int           `json:"uncollected"` // the most that remained on one node
}

// deletesPhase returns a phase whose only action is its load. The pause is the load's warm-up.
func (o options) deletesPhase(f *fleet) phase {
	p := phase{name: "deletes", pause: o.settle, window: o.load}
	keys := int((p.pause+p.window)/deleteInterval) + 1
	p.load = &deletes{fleet: f, keys: keys, timeout: o.timeout}
	return p
}

func (d *deletes) prepare(ctx context.Context) (schedule, error) {
	nodes := d.fleet.processes(d.fleet.members())
	writer := nodes[len(nodes)/2]
	first := d.fleet.newKeys(d.keys)
	for i := range d.keys {
		if err := writer.send(node.Set, first+i); err != nil {
			return schedule{}, err
		}
	}

	d.observers = spread(nodes, maxObservers)
	for _, p := range d.observers {
		if err := p.send(node.Count, 0); err != nil {
			return schedule{}, err
		}
	}
	arrived, err := d.awaitCount(ctx, d.keys)
	if err != nil {
		return schedule{}, err
	}
	if !arrived {
		return schedule{}, fmt.Errorf("the keys to delete did not arrive within %v", d.timeout)
	}

	send := func(i int) error { return writer.send(node.Delete, first+i) }
	return schedule{count: d.keys, interval: deleteInterval, send: send}, nil
}

// awaitCount waits until each observer retains the given number of updates.
func (d *deletes) awaitCount(ctx context.Context, want int) (bool, error) {
	differs := func(p *process) bool {
		counts := p.reported(node.Counted)
		return len(counts) == 0 || int(counts[len(counts)-1].Number) != want
	}
	return d.fleet.await(ctx, d.timeout, func() bool { return !slices.ContainsFunc(d.observers, differs) })
}

func (d *deletes) finish(ctx context.Context, sent []time.Time, windowStart time.Time, r *result) error {
	if _, err := d.awaitCount(ctx, 0); err != nil {
		return err
	}

	var counts [][]node.Event
	for _, p := range d.observers {
		counts = append(counts, p.reported(node.Counted))
	}
	r.Collection = summarizeCollection(sent, counts, windowStart, time.Now())
	return nil
}

// summarizeCollection computes the waits from the times of all deletes, and each observer's Counted
// events. It leaves out the deletes before from. A tombstone that remains counts with its age at
// now.
func summarizeCollection(deleted []time.Time, counts [][]node.Event, from, now time.Time) *collection {
	c := new(collection)
	var waits []float64
	for _, events := range counts {
		collected := collectionTimes(len(deleted), events)
		c.Uncollected = max(c.Uncollected, len(deleted)-len(collected))
		for i, at := range deleted {
			end := now
			if i < len(collected) {
				end = collected[i]
			}
			if !at.Before(from) {
				waits = append(waits, end.Sub(at).Seconds())
			}
		}
	}

	var total float64
	for _, wait := range waits {
		total += wait
	}
	c.Deletes = len(waits) / len(counts)
	c.MeanWait = report.Number(total / float64(len(waits)))
	c.LongestWait = report.Number(report.Quantile(waits, 1))
	return c
}

// collectionTimes returns when a node collected each tombstone, for those that it has collected.
func collectionTimes(keys int, counts []node.Event) []time.Time {
	var times []time.Time
	hadAllKeys := false
	for _, e := range counts {
		missing := keys - int(e.Number)
		hadAllKeys = hadAllKeys || missing == 0
		for hadAllKeys && len(times) < missing {
			times = append(times, e.Time())
		}
	}
	return times
}
