package wan

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
)

// The kinds of difference.
const (
	inserts    = "inserts"
	overwrites = "overwrites"
	deletes    = "deletes"
	mixed      = "mixed" // equal parts of the other three
)

var allKinds = []string{inserts, overwrites, deletes, mixed}

// A change sets a record to the value with a sequence number, or deletes it if that number is 0.
type change struct{ record, seq int }

func (c change) key() string { return cluster.Key(0, c.record) }

func (c change) value() []byte {
	if c.seq == 0 {
		return nil
	}
	return cluster.Value(c.seq)
}

func (c change) applyTo(ctx context.Context, n *node) error {
	if c.seq == 0 {
		return n.data.Delete(ctx, c.key())
	}
	return n.data.Set(ctx, c.key(), string(c.value()))
}

func (c change) isShownBy(n *node) bool {
	got, ok := n.data.Get(c.key())
	return ok == (c.seq != 0) && got == string(c.value())
}

// A difference is the benchmark's own record of the writes, against which it checks the nodes.
type difference struct {
	shared []change // the inserts that all nodes have
	missed []change // the changes that one node lacks, at most one for each record
	final  []change // the last change of each record
	live   int      // the number of records that remain
}

// newDifference returns size changes of one kind. Overwrites and deletes go to random shared
// records, so unless all changes are inserts, size must not exceed shared.
func newDifference(shared, size int, kind string, seed int64) *difference {
	d := &difference{live: shared}
	for record := range shared {
		d.shared = append(d.shared, change{record, 1 + record})
	}
	d.final = append(d.final, d.shared...)

	targets := rand.New(rand.NewPCG(uint64(seed), 1)).Perm(shared)
	for i := range size {
		op := kind
		if kind == mixed {
			op = allKinds[i%3]
		}

		c := change{seq: 1 + shared + i}
		switch op {
		case inserts:
			c.record = len(d.final)
			d.final = append(d.final, c)
			d.live++
		case overwrites:
			c.record = targets[i]
		case deletes:
			c = change{record: targets[i]}
			d.live--
		}
		d.final[c.record] = c
		d.missed = append(d.missed, c)
	}
	return d
}

// lowerBound returns the bytes of the missed keys and values.
func (d *difference) lowerBound() (bytes int) {
	for _, c := range d.missed {
		bytes += len(c.key()) + len(c.value())
	}
	return bytes
}

// verify checks every record on the nodes, including the deleted ones.
func (d *difference) verify(nodes ...*node) error {
	for _, n := range nodes {
		if got := n.data.Len(); got != d.live {
			return fmt.Errorf("node %s has %d records, want %d", n.Status().Self.Node, got, d.live)
		}
		for _, c := range d.final {
			if !c.isShownBy(n) {
				return fmt.Errorf("node %s has the wrong value for record %d", n.Status().Self.Node, c.record)
			}
		}
	}
	return nil
}

// pushPull reconciles the difference with memberlist. A delete leaves a tombstone without a value.
func (d *difference) pushPull(ctx context.Context) (cluster.PushPullCost, error) {
	stale := make(map[string]cluster.Entry, len(d.shared))
	for _, c := range d.shared {
		stale[c.key()] = cluster.Entry{Value: c.value(), Time: 1}
	}

	current := maps.Clone(stale)
	for _, c := range d.missed {
		current[c.key()] = cluster.Entry{Value: c.value(), Time: 2}
	}
	return cluster.PushPull(ctx, stale, current)
}
