//go:build long

package strict

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

// This file checks the servers that remain after others have vanished.

// repairSlack is how long after RemoveAfter the survivors may take to be clean, and to confirm.
const repairSlack = 20 * time.Second

var (
	errDirty   = errors.New("a survivor is not clean")
	errJoining = errors.New("a survivor is still joining")
	errUnowned = errors.New("a survivor shows a removed value, and reports no debt for it")
	errUnpaid  = errors.New("a debt has outlasted the return of all nodes")
)

func isDirty(n *sim.Node) bool { return !n.Engine().Clean() }

// checkAdmitted returns an error while a survivor that has just started still refuses writes.
func (c *cluster) checkAdmitted() error {
	if slices.ContainsFunc(c.staying(), func(n *sim.Node) bool { return n.Engine().IsJoining(n.Clock()) }) {
		return errJoining
	}
	return nil
}

// checkSurvivors requires the running nodes to recover without the others.
func (c *cluster) checkSurvivors() error {
	deadline := c.elapsed() + c.members.removeAfter + repairSlack
	if err := c.changeSome(); err != nil {
		return err
	}
	if err := c.confirmWithin(deadline - c.elapsed()); err != nil {
		return err
	}
	if err := c.await(deadline-c.elapsed(), c.checkClean); err != nil {
		return err
	}

	// A repair may begin after the first calls have returned.
	if err := c.work(2); err != nil {
		return err
	}
	if err := c.await(repairSlack, c.checkAdmitted); err != nil {
		return err
	}
	for _, n := range c.staying() {
		if err := c.workload.create(n, c.elapsed()); err != nil {
			return fmt.Errorf("on a survivor: %w", err)
		}
	}
	if err := c.confirmWithin(max(deadline-c.elapsed(), repairSlack)); err != nil {
		return err
	}
	if err := c.awaitSteady(c.checkSettled); err != nil {
		return err
	}

	if slices.ContainsFunc(c.staying(), func(n *sim.Node) bool { return len(n.Engine().Debt()) > 0 }) {
		c.counts[survivorInDebt]++
	}
	if !c.survivorsHaveMajority() {
		return nil
	}
	c.counts[survivorsCollect]++
	return c.awaitCollection()
}

// survivorsHaveMajority reports whether the running nodes are a majority of the voters that each
// of them knows.
func (c *cluster) survivorsHaveMajority() bool {
	return !slices.ContainsFunc(c.staying(), func(n *sim.Node) bool { return !n.Engine().HasMajority(n.Clock()) })
}

func (c *cluster) checkClean() error {
	if i := slices.IndexFunc(c.staying(), isDirty); i >= 0 {
		return fmt.Errorf("%w: %s", errDirty, c.staying()[i].Name())
	}
	return nil
}

// checkSettled returns an error unless the running nodes are clean, agree, and admit their debts.
func (c *cluster) checkSettled() error {
	if err := c.checkClean(); err != nil {
		return err
	}

	survivors := c.staying()
	for _, k := range c.oracle.keys {
		if err := c.oracle.checkAgreement(k, survivors); err != nil {
			return err
		}
		for _, n := range survivors {
			if err := c.checkRemovals(n, k); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkRemovals returns an error if n shows a value although its vector covers the change that
// removed the value, unless its debt covers that change too.
func (c *cluster) checkRemovals(n *sim.Node, k *key) error {
	got := k.read(n.Model(k.space), k)
	for _, ch := range k.history {
		showsRemoved := len(without(ch.removed, got)) < len(ch.removed)
		if !showsRemoved || ch.isImplied || ch.followsTTL {
			continue
		}

		isSeen, _ := n.Engine().HasSeen(ch.dot) // it also covers a replica that has been pruned
		if !isSeen && !n.Vector().Covers(ch.dot) {
			continue
		}

		debt := n.Engine().Debt()
		coversChange := func(r message.Range) bool {
			return r.Replica == ch.dot.Replica && r.From < ch.dot.Version && ch.dot.Version <= r.Through
		}
		if !slices.ContainsFunc(debt, coversChange) {
			return fmt.Errorf("%w (%s at %v is %v, and the debt is %v): %s",
				errUnowned, ch.what, ch.at, ch.dot, debt, k.describe(n, got, k.want))
		}
		c.counts[removedValueOwed]++
	}
	return nil
}
