//go:build long

package strict

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
)

// A process identifies one run of a node, from a start to the next stop.
type process = *engine.Engine

func processOf(n *sim.Node) process { return n.Engine() }

// members works out from the faults which members a call of Confirm must count. It never asks an
// engine whom it has excluded, but knows when an exclusion is impossible.
type members struct {
	removeAfter  time.Duration
	excludeAfter time.Duration
	hasClients   bool

	heard      map[contact]process // the latest process of a sender whose message has arrived
	disturbed  map[*sim.Node]bool  // the nodes that have ever stopped, paused, or been removed
	hasLeft    bool                // a node has begun to leave
	hasRetired bool                // a node has called Retire
	hasJoined  bool                // a server has joined after the start
	hasFaults  bool
	firstFault time.Duration

	hasBeenCut bool
	split      *split // nil unless the first partition is the latest fault
}

// A contact is a process that receives messages, and a node that sends them.
type contact struct {
	receiver process
	sender   *sim.Node
}

// A split is the first partition of a run. After it, any node may have been excluded.
type split struct {
	cut    sim.Cut
	voters map[*sim.Node]bool // the nodes that nobody had a reason to exclude when it began
}

func (s *split) separates(a, b *sim.Node) bool {
	return s.cut(a.Name(), b.Name()) || s.cut(b.Name(), a.Name())
}

func newMembers() *members {
	return &members{heard: map[contact]process{}, disturbed: map[*sim.Node]bool{}}
}

// change records that the nodes or the network have changed.
func (m *members) change() { m.split = nil }

// join records that a new server has started.
func (m *members) join(now time.Duration) {
	m.change()
	m.hasJoined = now > 0
}

// fault records a change that may cost a node its majority.
func (m *members) fault(now time.Duration) {
	m.change()
	if !m.hasFaults {
		m.hasFaults = true
		m.firstFault = now
	}
}

// disturb records a fault of n, for which the other members may exclude it.
func (m *members) disturb(n *sim.Node, now time.Duration) {
	m.fault(now)
	m.disturbed[n] = true
}

// leave records that n has begun to leave.
func (m *members) leave(n *sim.Node, now time.Duration) {
	m.disturb(n, now)
	m.hasLeft = true
}

// retire records that another node has retired n.
func (m *members) retire(n *sim.Node, now time.Duration) {
	m.disturb(n, now)
	m.hasRetired = true
}

// cut records a partition of the given nodes.
func (m *members) cut(cut sim.Cut, nodes []*sim.Node, now time.Duration) {
	m.fault(now)
	if m.hasBeenCut {
		return
	}

	m.hasBeenCut = true
	m.split = &split{cut: cut, voters: map[*sim.Node]bool{}}
	for _, n := range nodes {
		m.split.voters[n] = !m.disturbed[n] && !n.Starting()
	}
}

// mayMinorityExclude reports whether a minority of the members may have excluded the others, with
// the votes of clients or by ExcludeAfter.
func (m *members) mayMinorityExclude(now time.Duration) bool {
	return m.hasClients || m.mayBeOverdue(now)
}

// mayBeOverdue reports whether a node may have lacked a majority for ExcludeAfter.
func (m *members) mayBeOverdue(now time.Duration) bool {
	return m.excludeAfter > 0 && m.hasFaults && now-m.firstFault >= m.excludeAfter
}

// mayHaveForced reports whether a side of a partition may have restored its majority by force.
func (m *members) mayHaveForced(now time.Duration) bool {
	return m.hasBeenCut && (m.hasRetired || m.mayBeOverdue(now))
}

// listsAlive reports whether the failure detector has told n that peer is a live member.
func listsAlive(n, peer *sim.Node) bool {
	state, _ := n.Lists(peer)
	return state == engine.PeerAlive && areServers(n.Name(), peer.Name())
}

// listsFailed reports whether the failure detector has told n, less than RemoveAfter ago, that
// peer has failed.
func (m *members) listsFailed(n, peer *sim.Node) bool {
	state, since := n.Lists(peer)
	return state == engine.PeerFailed && n.Clock().Sub(since) < m.removeAfter
}

// hasMissedRestart reports whether n has heard from an earlier process of peer, but not from the
// current one.
func (m *members) hasMissedRestart(n, peer *sim.Node) bool {
	last := m.heard[contact{processOf(n), peer}]
	return last != nil && last != processOf(peer)
}

// noteDelivery records that a message is arriving at a node.
func (c *cluster) noteDelivery(to *sim.Node, m *message.Message) {
	c.countRelayed(m)

	from := c.Node(m.From.Node)
	key := contact{processOf(to), from}
	if m.From == from.Engine().Self() {
		c.members.heard[key] = processOf(from)
	} else if c.members.heard[key] == nil {
		c.members.heard[key] = endedProcess
	}
}

// endedProcess stands for a process that ended while its message was in flight.
var endedProcess process = new(engine.Engine)
