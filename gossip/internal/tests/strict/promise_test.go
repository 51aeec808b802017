//go:build long

package strict

import (
	"errors"
	"fmt"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

// This file checks the promise in the comment on gossip.Live.

// A violation of that promise wraps one of these errors.
var (
	errStale    = errors.New("a live member lacks a confirmed write")
	errMinority = errors.New("a node confirmed without a majority")
	errUnsynced = errors.New("a node confirmed before it was synced")
	errBlocked  = errors.New("a node cannot confirm after the faults")
)

// A write is a change in the history of a key.
type write struct {
	key   *key
	index int
}

func (w write) change() change { return w.key.history[w.index] }

// writesOf returns the changes that a node has made, except those that it lost with its disk.
func (o *oracle) writesOf(node string) (writes []write) {
	for _, k := range o.keys {
		for i, ch := range k.history {
			if ch.node == node && !ch.isForgotten && !ch.isImplied {
				writes = append(writes, write{k, i})
			}
		}
	}
	return writes
}

// checkConfirmed returns an error if a call must not succeed at this moment.
func (c *cluster) checkConfirmed(call *call) error {
	n := call.node
	if n.Starting() {
		return errUnsynced
	}

	for _, peer := range c.Nodes() {
		isCovered := listsAlive(n, peer) && peer.Up() && !c.members.hasMissedRestart(n, peer)
		if peer != n && !isCovered {
			continue
		}
		if err := c.checkShows(peer, call); err != nil {
			return err
		}
	}

	switch {
	case c.isAlone(call):
		return fmt.Errorf("%w: all other members have failed, and lack the writes", errMinority)
	case c.isOutvoted(call):
		return fmt.Errorf("%w: at least half of the members are cut off, and lack the writes", errMinority)
	}
	c.countSuccess(call)
	return nil
}

// checkShows returns an error unless reads on n reflect each write of a call, or a later one.
func (c *cluster) checkShows(n *sim.Node, call *call) error {
	for _, w := range call.writes {
		k := w.key
		m := n.Model(k.space)
		if m == nil {
			continue
		}

		got := k.read(m, k)
		ch := w.change()
		showsRemoved := !ch.followsTTL && len(without(ch.removed, got)) < len(ch.removed)
		lacksAdded := ch.added != 0 && !slices.Contains(got, ch.added) && !c.mayHide(n, w)
		if showsRemoved || lacksAdded {
			return fmt.Errorf("%w (%s at %v): %s", errStale, ch.what, ch.at, k.describe(n, got, k.want))
		}
	}
	return nil
}

// mayHide reports whether n may have received the value of a write without showing it, because it
// has been replaced or has expired. Nodes hide and delete the presence of an unreachable node.
func (c *cluster) mayHide(n *sim.Node, w write) bool {
	ch := w.change()
	removesIt := func(later change) bool { return slices.Contains(later.removed, ch.added) }

	isReplaced := slices.ContainsFunc(w.key.history[w.index+1:], removesIt)
	mayHaveExpired := ch.expiry != nil && c.elapsed()+c.oracle.lead(n) >= ch.expiry.earliest
	wasAway := c.members.hasBeenCut || c.members.disturbed[c.Node(ch.node)]
	return isReplaced || mayHaveExpired || (w.key.perProcess && wasAway)
}

// isMissing reports whether the caller lists peer as failed, and peer cannot have acknowledged the
// writes.
func (c *cluster) isMissing(call *call, peer *sim.Node) bool {
	n := call.node
	return c.members.listsFailed(n, peer) && !c.members.hasMissedRestart(n, peer) && c.checkShows(peer, call) != nil
}

// isAlone reports whether all other members are missing, and the caller must still count some of
// them. Excluded members don't count once another node has joined, even if that node then fails.
func (c *cluster) isAlone(call *call) bool {
	mayCountNone := c.members.hasJoined && c.members.mayMinorityExclude(c.elapsed())
	if c.members.hasLeft || c.members.hasRetired || mayCountNone {
		return false
	}
	mayCount := func(peer *sim.Node) bool { return peer != call.node && !c.isMissing(call, peer) }
	return !slices.ContainsFunc(servers(c.Nodes()), mayCount)
}

// isOutvoted reports whether the missing voters beyond a partition are at least as many as all
// other nodes that may count. The caller's side can then neither exclude nor outnumber them.
func (c *cluster) isOutvoted(call *call) bool {
	split := c.members.split
	if split == nil || c.members.mayMinorityExclude(c.elapsed()) {
		return false
	}

	n := call.node
	var missing, others int
	for _, peer := range servers(c.Nodes()) {
		switch {
		case peer.Up() && !split.separates(n, peer), !c.isMissing(call, peer):
			others++
		case split.voters[peer]:
			missing++
		}
	}
	return missing >= others
}

// countSuccess counts the cases that a successful call has covered.
func (c *cluster) countSuccess(call *call) {
	if len(call.writes) == 0 {
		return
	}
	c.counts[confirmed]++

	all := servers(c.Nodes())
	isMissing := func(peer *sim.Node) bool { return c.isMissing(call, peer) }
	missing := len(all) - len(slices.DeleteFunc(slices.Clone(all), isMissing))
	if missing > 0 {
		c.counts[confirmedWithFailed]++
	}
	if 2*missing >= len(all) && !c.members.mayMinorityExclude(c.elapsed()) {
		c.counts[confirmedByFew]++
	}
	if call.wasStarting {
		c.counts[confirmedAfterSync]++
	}
}

// countTimeout counts the cases in which a call has rightly timed out.
func (c *cluster) countTimeout(call *call) {
	switch {
	case c.isAlone(call):
		c.counts[blockedWhileAlone]++
	case c.isOutvoted(call):
		c.counts[blockedWhileOutvoted]++
	}
}
