package members

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// Node is the engine's state for one node, apart from its report, seat, and retirement.
type Node struct {
	Epoch       uint64    // from its latest message, or the current one for this node; 0 if unknown
	Peer        bool      // it is alive, or failed less than RemoveAfter ago
	Confirms    bool      // it is a peer that counts when writes are confirmed
	Newcomer    bool      // it has never completed an initial sync
	Unsynced    bool      // it is a peer that has neither synced nor written, as far as this process has seen
	Released    bool      // this process knows that no tombstones need to be held for it, regardless of its seat
	Failed      time.Time // when membership reported its failure, or zero if it is not failed
	RemoteEpoch uint64    // the epoch with which it may be a member elsewhere, or 0
	StoredEpoch uint64    // the epoch with which it was a member before this node restarted; 0 once membership reports it
	Replicas    []Replica // its incarnations, oldest first
}

// latest returns the highest epoch from which this node has updates, or 0.
func (n *Node) latest() (epoch uint64) {
	for _, r := range n.Replicas {
		if r.Version > 0 {
			epoch = r.ID.Epoch
		}
	}
	return epoch
}

// version returns V of the incarnation with this epoch.
func (n *Node) version(epoch uint64) clock.Version {
	for _, r := range n.Replicas {
		if r.ID.Epoch == epoch {
			return r.Version
		}
	}
	return 0
}

// Replica is the engine's state for one incarnation.
type Replica struct {
	ID      clock.Replica
	Version clock.Version // V: everything up to here is known
	Horizon clock.Version // H: the known updates may depend on everything up to here
	Head    clock.Version // the highest version that is known to exist
	Empty   bool          // none of its updates is retained
	Pruned  bool          // it was pruned, but has not been released yet
}

// isIncomplete reports whether updates of r are known to be missing.
func (r *Replica) isIncomplete() bool { return r.Version < max(r.Head, r.Horizon) }

// status is the role of a node in the cluster at one moment.
type status struct {
	Node
	id        clock.Replica // a member's current incarnation; for other nodes, only the name is set
	lastEpoch uint64        // the highest epoch from which this node has updates
	self      bool
	member    bool            // it is alive, and takes part in collection
	absent    bool            // it was a member less than RemoveAfter ago
	slot      *reportSlot     // its newest report, or nil
	report    *message.Report // the report of another member's current incarnation, or nil
	behind    bool            // some updates that it had written by that report have not arrived
	remote    bool            // only its report can make it a member
}

// statusOf determines whether a node is a member, and with which incarnation. A node that
// membership does not list as alive is a member if it has reported within RemoveAfter, and since it
// failed (R10).
func (c *Census) statusOf(name string) status {
	s := status{Node: c.Describe(c.at.Now, name), id: clock.Replica{Node: name}, self: name == c.Self, slot: c.Reports.slot(name)}
	s.lastEpoch = s.latest()
	switch r := s.slot; {
	case s.self:
		s.member = true
		s.id.Epoch = s.Epoch
		return s
	case s.Peer && s.Failed.IsZero():
		s.member = true
		s.id.Epoch = max(s.Epoch, s.lastEpoch)
	case r != nil && r.HLC > r.goneAt && c.Retirements.Stage(r.Member) == Running:
		s.remote = true
		s.member = c.isRecent(r) && r.HLC > c.Seats.Of(name).Failed && !r.isClosing()
	}
	s.absent = !s.member && (s.Peer || (s.remote && c.isRecent(s.slot)))
	if r := s.slot; s.member && r != nil && r.Member.Epoch >= s.id.Epoch {
		s.id = r.Member
		s.report = &r.Report
		s.behind = s.version(r.Member.Epoch) < r.Head
	}
	return s
}

// isRecent reports whether r was both written and received within RemoveAfter. Its timestamp alone is
// not enough: after a wrong clock, timestamps can be years ahead of the cluster's time.
func (c *Census) isRecent(r *reportSlot) bool {
	return r.HLC > c.at.RemoveBefore && c.elapsed(r.arrived) > c.cutoff
}

// isPrunable reports whether r, an incarnation of the node, may be pruned once all members agree on
// its version. It must retain nothing and never write again, because it is retired or the node has
// a later incarnation.
func (s *status) isPrunable(r Replica, c *Census) bool {
	isOwnCurrent := s.self && r.ID == s.id
	if !r.Empty || r.Version == 0 || r.Pruned || isOwnCurrent || r.isIncomplete() || r.ID.Epoch <= c.Seats.Pinned() {
		return false
	}
	// The pruning of a retracted incarnation cannot be undone, so it must wait for the writes that were not retracted.
	if t := c.Retirements.Of(r.ID.Node); t != nil && t.Retracted && t.Gone == r.ID.Epoch && r.Version < t.Final {
		return false
	}
	return r.ID.Epoch < max(s.id.Epoch, s.lastEpoch) || c.Retirements.Stage(r.ID) != Running
}

// steady returns the incarnation whose further updates cannot change a view, or zero. That is a
// member's current incarnation, once all the updates that it reported have arrived.
func (s *status) steady(retired *Retirements) clock.Replica {
	isLivePeer := s.Peer && s.Failed.IsZero() && (s.Epoch == 0 || s.Epoch == s.id.Epoch)
	present := s.self || isLivePeer
	if !present || s.behind || s.version(s.id.Epoch) == 0 || retired.Stage(s.id) != Running {
		return clock.Replica{}
	}
	return s.id
}
