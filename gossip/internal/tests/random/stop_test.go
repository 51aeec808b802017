//go:build long

package random

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// This file stops nodes, and judges the result of every stop.

// An exit is a way to stop a node.
type exit string

const (
	byLeave        exit = "Leave"
	byClose        exit = "Close"
	byDecommission exit = "Decommission"
	byCrash        exit = "crash"
)

// stopTimeout bounds callStop, which makes up to two calls.
const stopTimeout = 2 * callTimeout

// stop stops n. If its machine will start again, the machine is listed in c.down, and keeps its
// directory if it has one.
func (c *cluster) stop(n *node, how exit, returns bool) {
	c.beginStop(n, how)
	var err error
	if how == byLeave || how == byDecommission {
		how, err = c.leave(n, how)
	} else {
		how, err = c.awaitStop(n, how)
	}
	c.endStop(n, how, err, returns)
	c.driver.sleep(2 * maxDelay) // for its last messages
}

func (c *cluster) beginStop(n *node, how exit) {
	c.observe()
	c.report.tracef("stop %v by %s, clean=%v", n, how, n.Status().Clean)
	c.takeToken(n)
	n.stopping = true
}

// callStop stops n, and returns the last call that it made, with its result. If Decommission leaves
// the node running, callStop calls Leave, as the manual advises. Any goroutine may call it.
func (c *cluster) callStop(ctx context.Context, n *node, how exit) (exit, error) {
	limited, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	switch how {
	case byCrash:
		return how, fixture.Crash(n.Node)
	case byClose:
		return how, c.hooks.close(n.Node)
	case byDecommission:
		err := n.Decommission(limited)
		if n.Err() == nil {
			return c.callStop(ctx, n, byLeave)
		}
		return how, err
	}
	return how, c.hooks.leave(n.Node, limited)
}

// awaitStop is callStop for the driver.
func (c *cluster) awaitStop(n *node, how exit) (last exit, err error) {
	err = c.driver.block(stopTimeout, func(ctx context.Context) (err error) {
		last, err = c.callStop(ctx, n, how)
		return err
	})
	return last, err
}

// endStop accounts for a node that has stopped.
func (c *cluster) endStop(n *node, how exit, err error, returns bool) {
	c.report.tracef("%s on %v: %v, returns=%v", how, n, err, returns)
	isOther := func(other *node) bool { return other != n }
	c.running = filter(c.running, isOther)
	c.stopping = filter(c.stopping, isOther)
	n.stopped = time.Now()

	m := n.machine
	if returns {
		c.down = append(c.down, m)
	}
	if how == byCrash {
		c.must(err)
	}
	if how == byCrash && m.dir != "" {
		// Only an orderly stop leaves this file, and not every one does.
		if err := os.Remove(filepath.Join(m.dir, "stopped")); !errors.Is(err, os.ErrNotExist) {
			c.must(err)
		}
	}

	if s := n.Status(); s.Clean {
		m.held.Merge(s.Vector)
	}
	if m.dir == "" || !returns {
		c.observe()
		c.judgeStop(n, how, err)
		m.held = clock.Vector{}
	}
}

// judgeStop decides which writes may be lost with a node whose state is gone. An accident is a
// crash, the loss of a disk, or a stop that reported a loss. The last copy of a write may be lost
// only after an accident of a node that had it, or with a cluster that nothing outlives.
func (c *cluster) judgeStop(n *node, how exit, err error) {
	reportsLoss := errors.Is(err, gossip.ErrNotHandedOver) || errors.Is(err, gossip.ErrNotDurable)
	losesDisk := n.machine.dir != "" && how != byDecommission
	if how == byCrash || losesDisk || reportsLoss {
		for _, w := range c.heldOnlyBy(n, nil) {
			w.isExposed = true
		}
	}

	keepers := c.keepers(n)
	isSurvivor := func(m *machine) bool {
		return m.founder == n.machine.founder && (m.dir != "" || !m.latest.stopping)
	}
	clusterEnds := !slices.ContainsFunc(keepers, isSurvivor)
	mayBeLost := func(w *write) bool { return w.isExposed || w.holdersLost || clusterEnds }
	for _, w := range c.heldOnlyBy(n, keepers) {
		w.holdersLost = mayBeLost(w)
	}

	mustRemain := filter(c.writesOf(n), func(w *write) bool { return !w.space.transient && !mayBeLost(w) })
	if w := firstMissing(mustRemain, keepers); w != nil {
		c.report.fail(silentLoss, "%s on %v returned %v, and no other node has %v in %s", how, n, err, w, w.space.name)
	}
}

// keepers returns the machines that have a state, in memory or on disk, other than that of n.
func (c *cluster) keepers(n *node) []*machine {
	stored := filter(c.down, func(m *machine) bool { return m.dir != "" })
	all := slices.Concat(machinesOf(c.running), machinesOf(c.stopping), stored)
	return filter(all, func(m *machine) bool { return m != n.machine })
}

// firstMissing returns a write that none of the machines has, or nil.
func firstMissing(writes []*write, machines []*machine) *write {
	var states []snapshot
	for _, m := range machines {
		states = append(states, m.latest.snapshot())
	}
	for _, w := range writes {
		if !slices.ContainsFunc(states, func(s snapshot) bool { return s.has(w) }) {
			return w
		}
	}
	return nil
}
