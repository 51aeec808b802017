//go:build long

package strict

import (
	"fmt"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

// This file makes the calls of Confirm, by driving an engine as gossip.Node.Confirm does.

// A call is a call of Confirm with gossip.Live.
type call struct {
	node     *sim.Node
	process  process
	inquiry  *engine.Inquiry
	writes   []write // what the node had written when the call began
	began    time.Duration
	deadline time.Duration

	wasStarting bool // the node was not synced when the call began
}

// mayConfirm sometimes makes n call Confirm, with a timeout that may be too short. Most writes go
// without, because ack requests could hide a fault of ordinary replication.
func (c *cluster) mayConfirm(n *sim.Node) {
	isLikely := c.profile.replacesNodes || n.Starting()
	if !c.paused[n] && (isLikely || chance(c.callRand, 4)) {
		c.confirm(n, between(c.callRand, 0, 5*time.Second))
	}
}

// confirm makes n call Confirm.
func (c *cluster) confirm(n *sim.Node, timeout time.Duration) {
	inquiry, out := n.Engine().Inquire(n.Clock(), engine.AllLive)
	for _, env := range out.Send {
		c.Send(n, env.To, env.Stream, env.Message)
	}

	now := c.elapsed()
	c.calls = append(c.calls, &call{
		node: n, process: processOf(n), inquiry: inquiry, writes: c.oracle.writesOf(n.Name()),
		began: now, deadline: now + timeout, wasStarting: n.Starting(),
	})
}

// confirmEverywhere makes all running nodes call Confirm, and returns an error unless they succeed.
func (c *cluster) confirmEverywhere() error { return c.confirmWithin(settleTime) }

// confirmWithin is like confirmEverywhere, with the given time limit.
func (c *cluster) confirmWithin(limit time.Duration) error {
	for _, n := range c.staying() {
		c.confirm(n, 2*limit)
	}

	if ok, err := c.runUntil(limit, func() bool { return len(c.calls) == 0 }); ok || err != nil {
		return err
	}
	stuck := c.calls[0]
	lacking, _ := stuck.node.Engine().Lacking(stuck.node.Clock(), stuck.inquiry) // only for the report
	return fmt.Errorf("at %v: %w: %s has waited for %v since %v", c.elapsed(), errBlocked, stuck.node.Name(), lacking, stuck.began)
}

// confirmWithoutCrashed sometimes ends all faults except that stopped nodes stay down, and then
// requires Confirm to succeed.
func (c *cluster) confirmWithoutCrashed() error {
	if len(c.staying()) == len(c.Nodes()) || chance(c.callRand, 2) {
		return nil
	}
	if !slices.ContainsFunc(servers(c.staying()), isSynced) {
		return nil
	}

	c.heal()
	c.resumeAll()
	c.recallAll()
	if err := c.awaitHandoffs(); err != nil {
		return err
	}
	return c.confirmEverywhere()
}

// isSynced reports whether n has finished its initial sync.
func isSynced(n *sim.Node) bool { return !n.Starting() }

// runFor lets d pass, and checks the calls that return meanwhile.
func (c *cluster) runFor(d time.Duration) error {
	_, err := c.runUntil(d, func() bool { return false })
	return err
}

// runUntil runs the simulation until done returns true or limit has passed, and reports which
// happened. It checks each call right after the event that lets it return.
func (c *cluster) runUntil(limit time.Duration, done func() bool) (ok bool, err error) {
	isOver := false
	c.At(c.elapsed()+limit, func() { isOver = true })
	for {
		if err := c.endCalls(); err != nil {
			return false, err
		}
		if ok := done(); ok || isOver {
			return ok, nil
		}
		if err := c.Step(); err != nil {
			return false, err
		}
	}
}

// endCalls ends the calls that have succeeded, timed out, or lost their process.
func (c *cluster) endCalls() error {
	for i, call := range slices.Backward(c.calls) {

		n := call.node
		switch {
		case !n.Up() || processOf(n) != call.process:
		case c.paused[n]:
			continue
		case n.Engine().IsConfirmed(n.Clock(), call.inquiry):
			if err := c.checkConfirmed(call); err != nil {
				return fmt.Errorf("at %v: Confirm on %s since %v: %w", c.elapsed(), n.Name(), call.began, err)
			}
		case c.elapsed() < call.deadline:
			continue
		default:
			c.countTimeout(call)
		}
		c.endCall(i)
	}
	return nil
}

// endCall removes a call, and stops its node's ack requests if it was the last one there.
func (c *cluster) endCall(i int) {
	ended := c.calls[i]
	c.calls = slices.Delete(c.calls, i, i+1)
	if !slices.ContainsFunc(c.calls, func(other *call) bool { return other.process == ended.process }) {
		ended.process.EndInquiries()
	}
}
