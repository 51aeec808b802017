package gossiptest

import (
	"bytes"
	"fmt"
	"maps"
	"slices"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Agree waits until the running nodes on each side of the partition agree:
//
//   - They have received the same writes, and their models hold the same data. That includes the repair of
//     deletes that a node missed during a long partition.
//   - Each lists all of them as alive, with their current incarnation, metadata, tags, readiness, and
//     draining state.
//   - None lists a node as live that has stopped or is on another side.
//   - Their models have reacted to all of this. For example, a Presence hides the values of failed nodes
//     and of earlier processes, and shows those of nodes that have returned.
//
// Only [Cluster.Partition] divides the nodes into sides. Nodes that the test has separated through
// [Cluster.Network] count as one side: they must have received the same writes, but need not list each other.
//
// Agree does not wait for watches to deliver their events, for values to expire, or for groups and blobs.
//
// Agree marks stopped and unreachable nodes as failed without waiting for the failure detector. It
// ignores nodes that the test has connected to [Cluster.Network] itself. It fails the test if the nodes
// do not agree within [Timeout].
func (c *Cluster) Agree() {
	c.t.Helper()
	Eventually(c.t, "the nodes agree", c.checkAgreement)
}

// A snapshot is the state of a running node.
type snapshot struct {
	self    gossip.Member
	members map[string]gossip.Member
	status  gossip.Status
}

// checkAgreement returns an error that describes two nodes that should agree and do not, or nil.
func (c *Cluster) checkAgreement() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Network.DetectFailures()
	names := slices.Sorted(maps.Keys(c.latest))
	running := map[string]*snapshot{}
	var unsettled error
	for _, name := range names {
		node := c.latest[name].node
		if node.Err() != nil {
			continue
		}
		s := &snapshot{members: map[string]gossip.Member{}}
		for _, m := range node.Members() {
			s.members[m.Name] = m
		}
		if len(s.members) == 0 { // it has crashed through Network, and has yet to notice
			return fmt.Errorf("%s is stopping", name)
		}
		s.self = s.members[name]
		var settled bool
		testhook.Pause(node, func() { settled, s.status = testhook.Settle(node), node.Status() })
		if !settled {
			unsettled = fmt.Errorf("the models of %s have not reacted to the latest changes", name)
		}
		running[name] = s
	}
	for _, name := range names {
		s := running[name]
		if s == nil {
			continue
		}
		for _, other := range names {
			if peer := running[other]; peer != nil && c.side[other] == c.side[name] {
				if err := s.checkPeer(peer); err != nil {
					return err
				}
			} else if m := s.members[other]; m.Incarnation == c.latest[other].incarnation && m.Live() {
				return fmt.Errorf("%s lists %s as %s, although it has stopped or is on another side", name, other, m.State)
			}
		}
	}
	return unsettled
}

// checkPeer returns an error if s is not up to date with a node on its side.
func (s *snapshot) checkPeer(peer *snapshot) error {
	name, want := s.self.Name, peer.self
	got, ok := s.members[want.Name]
	switch {
	case !ok || got.State == transport.Failed: // the network lists a running node as alive unless it is cut off
		return s.checkVector(peer)
	case got.State != transport.Alive || got.Incarnation != want.Incarnation:
		return fmt.Errorf("%s does not list the running %s as alive", name, want.Name)
	case !bytes.Equal(got.Metadata, want.Metadata) || !maps.Equal(got.Tags, want.Tags) || got.Ready != want.Ready || got.Draining != want.Draining:
		return fmt.Errorf("%s lists %s with %s, but it has %s", name, want.Name, describe(got), describe(want))
	}
	if err := s.checkVector(peer); err != nil {
		return err
	}

	// A side with no clean node may stay dirty until the partition heals, and a debt can last 30
	// days.
	isDirty := !s.status.Clean && len(s.status.Debt) == 0
	if isDirty && peer.status.Clean {
		return fmt.Errorf("%s is not clean, but %s is", name, want.Name)
	}
	for _, ours := range s.status.Spaces {
		for _, theirs := range peer.status.Spaces {
			// A node without a model also retains the updates that a model would discard.
			if ours.Space == theirs.Space && ours.Attached && theirs.Attached && ours.Type == theirs.Type && ours.Hash != theirs.Hash {
				return fmt.Errorf("%s and %s have different data in space %q", name, want.Name, ours.Space)
			}
		}
	}
	return nil
}

// checkVector returns an error if s and a peer have not received the same writes.
func (s *snapshot) checkVector(peer *snapshot) error {
	if s.status.Vector.Compare(peer.status.Vector) != clock.Equal {
		return fmt.Errorf("version vectors differ: %s has %v, %s has %v", s.self.Name, s.status.Vector, peer.self.Name, peer.status.Vector)
	}
	return nil
}

func describe(m gossip.Member) string {
	return fmt.Sprintf("{Metadata: %.100q, Tags: %q, Ready: %t, Draining: %t}", m.Metadata, m.Tags, m.Ready, m.Draining)
}
