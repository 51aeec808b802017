//go:build long

package strict

import (
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

// This file has the profile in which a delete must win over the earlier write of a node that is
// away for longer than RemoveAfter.

// oldKeys is the number of keys that exist before the first fault.
const oldKeys = 20

// writeLate spreads some keys. Under the faults of the profile, the nodes then overwrite them, and
// delete those whose last write they lack.
func (c *cluster) writeLate() error {
	if err := c.spreadOldKeys(oldKeys); err != nil {
		return err
	}

	for range steps {
		for _, n := range c.staying() {
			if err := c.changeOldKey(n); err != nil {
				return err
			}
		}
		if err := c.step(); err != nil {
			return err
		}
	}
	return nil
}

// spreadOldKeys creates the old keys, and waits until every node has them.
func (c *cluster) spreadOldKeys(count int) error {
	if err := c.reunite(); err != nil {
		return err
	}
	if err := c.confirmEverywhere(); err != nil {
		return err
	}

	for range count {
		n := c.randomUpNode()
		k := c.workload.newKey(n)
		k.isOld = true
		k.isReused = false // it would be a new key then
		if err := c.workload.overwrite(n, k, c.elapsed()); err != nil {
			return err
		}
	}
	return c.awaitLastChanges()
}

// changeOldKey makes n delete a key whose last write it lacks, or else overwrite an old key.
func (c *cluster) changeOldKey(n *sim.Node) error {
	now := c.elapsed()
	var stale, current []*key
	for _, k := range c.oracle.keys {
		m := n.Model(k.space)
		if m == nil || len(k.want) == 0 || k.last().expiry != nil {
			continue
		}

		got := k.read(m, k)
		isCovered := k.isOld || c.keepsAllDeletes
		switch {
		case len(got) == 0:
		case slices.Equal(got, k.want):
			if k.isOld && len(k.history) < maxValue {
				current = append(current, k)
			}
		case isCovered && now > k.last().at+clock.Tolerance:
			stale = append(stale, k)
		}
	}

	switch {
	case len(stale) > 0 && chance(c.rng, 2):
		return ignoreRefusal(c.workload.deleteUnseen(n, pick(c.rng, stale...), now))
	case len(current) > 0:
		return ignoreRefusal(c.workload.overwrite(n, pick(c.rng, current...), now))
	}
	return nil
}

// overwrite gives k a value without a TTL.
func (w *workload) overwrite(n *sim.Node, k *key, now time.Duration) error {
	value := len(k.history) + 1
	if err := k.write(n.Model(k.space), k, value, 0); err != nil {
		return fmt.Errorf("%s: write in %s/%s: %w", n.Name(), k.space, k.name, err)
	}

	w.oracle.record(k, change{at: now, node: n.Name(), what: fmt.Sprint("write ", value), added: value, removed: k.want})
	return nil
}

// deleteUnseen deletes k on a node that shows an earlier value than the last one.
func (w *workload) deleteUnseen(n *sim.Node, k *key, now time.Duration) error {
	if err := k.remove(n.Model(k.space), k); err != nil {
		return fmt.Errorf("%s: delete in %s/%s: %w", n.Name(), k.space, k.name, err)
	}

	w.oracle.record(k, change{at: now, node: n.Name(), what: "delete without the last write", removed: k.want})
	w.counts[lateWriteDeleted]++
	return nil
}

// restartOffline cuts a node off, and restarts it. It may have crashed or left before.
func (c *cluster) restartOffline() {
	n := c.randomNode()
	c.isolate(n)
	c.restart(n)
}
