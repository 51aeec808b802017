package members

import (
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// Node is what an engine knows of one node, beside its report and its retirement.
type Node struct {
	Epoch     uint64    // of its latest message, or of the present life of the engine's own node; 0: none has come
	Peer      bool      // the engine gossips with it: it is alive, or failed less than RemoveAfter ago
	Confirms  bool      // … and which counts when writes are confirmed
	Failed    time.Time // since when membership says that it has failed; zero: it does not
	Elsewhere uint64    // the epoch with which others may have it as a member; 0: nobody has told of it
	Stored    uint64    // the epoch with which it was a member before a restart; 0 once membership has reported it
	Replicas  []Replica // its lives, ascending
}

// latest returns the highest epoch of which updates are known, 0 if of none.
func (n *Node) latest() (epoch uint64) {
	for _, r := range n.Replicas {
		if r.Version > 0 {
			epoch = r.ID.Epoch
		}
	}
	return epoch
}

// version returns up to where a life is known.
func (n *Node) version(epoch uint64) clock.Version {
	for _, r := range n.Replicas {
		if r.ID.Epoch == epoch {
			return r.Version
		}
	}
	return 0
}

// Replica is what a node knows of a replica.
type Replica struct {
	ID       clock.Replica
	Version  clock.Version // everything up to here is known
	Horizon  clock.Version // what is known may depend on all up to here
	Head     clock.Version // the highest version that is known to exist
	Empty    bool          // nothing of it is retained
	Vanished bool          // elsewhere
}

// lacks reports whether something is missing.
func (r *Replica) lacks() bool { return r.Version < max(r.Head, r.Horizon) }

// standing is what a node is to the cluster at one moment.
type standing struct {
	Node
	life   clock.Replica // the present one of a member; of others only the name
	wrote  uint64        // the highest epoch of which updates are known
	self   bool
	member bool            // it is alive, and takes part in collection
	absent bool            // it was a member less than RemoveAfter ago
	slot   *report         // its newest report; nil: there is none
	report *message.Report // of the present life of another member; nil: it has not reported
	behind bool            // what it had written then is not all known here
	remote bool            // only its report can make it a member
}

// standing finds out whether a node is a member, and with which incarnation. A node that membership
// does not list as alive is a member if it has reported within RemoveAfter, and since it failed (R10).
func (c *Census) standing(name string) standing {
	s := standing{Node: c.Describe(c.at.Now, name), life: clock.Replica{Node: name}, self: name == c.Self, slot: c.Reports.slot(name)}
	s.wrote = s.latest()
	switch r := s.slot; {
	case s.self:
		s.member, s.life.Epoch = true, s.Epoch
		return s
	case s.Peer && s.Failed.IsZero():
		s.member, s.life.Epoch = true, max(s.Epoch, s.wrote)
	case r != nil && r.HLC > r.left && c.Retired.Stage(r.Member) == Living:
		s.remote, s.member = true, c.isRecent(r) && r.HLC > c.Seats.Of(name).Failed
	}
	s.absent = !s.member && (s.Peer || s.remote && c.isRecent(s.slot))
	if r := s.slot; s.member && r != nil && r.Member.Epoch >= s.life.Epoch {
		s.life, s.report, s.behind = r.Member, &r.Report, s.version(r.Member.Epoch) < r.Head
	}
	return s
}

// isRecent reports whether r was both written and received within RemoveAfter. Its timestamp alone is
// not enough: after a wrong clock, timestamps can be years ahead of the cluster's time.
func (c *Census) isRecent(r *report) bool {
	return r.HLC > c.at.Since && c.elapsed(r.arrived) > c.cutoff
}

// isIdle reports whether a life of the node may vanish, once all members know what is known of it here. It
// retains nothing and never writes again: it is over, or the node has begun a later one.
func (s *standing) isIdle(r Replica, c *Census) bool {
	if !r.Empty || r.Version == 0 || r.Vanished || s.self && r.ID == s.life || r.lacks() || r.ID.Epoch <= c.Seats.Pinned() {
		return false
	}
	return r.ID.Epoch < max(s.life.Epoch, s.wrote) || c.Retired.Stage(r.ID) != Living
}

// steady returns the life of the node whose further updates change no view; zero: there is none. That is the
// present life of a member, once all is here that it has reported.
func (s *standing) steady(retired *Retired) clock.Replica {
	present := s.self || s.Peer && s.Failed.IsZero() && (s.Epoch == 0 || s.Epoch == s.life.Epoch)
	if !present || s.behind || s.version(s.life.Epoch) == 0 || retired.Stage(s.life) != Living {
		return clock.Replica{}
	}
	return s.life
}
