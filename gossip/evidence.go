package gossip

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// A call that stops a node returns nil only with evidence that no data is lost:
//
//   - The node's own directory has its data; see isStoredSafely.
//   - Other nodes have acknowledged it; see isSafeElsewhere and isDelivered.
//   - The cluster was only in memory, and ends with this node; see checkEnd and checkStreams.
//
// Missing evidence is thus an error. The calls differ only in the evidence that they accept.
// Decommission does not count the node's own directory, and counts the end of the cluster only if
// the node has no keys. HandOff accepts only a member that is staying. Close accounts for less
// data, and has less time to find evidence, so it also accepts the evidence in endTerms.

// isStoredSafely reports whether the node's own directory has its data.
func (n *Node) isStoredSafely() bool { return n.store.OnDisk() && n.store.Err() == nil }

// isSafeElsewhere reports whether other nodes have acknowledged the data in a scope: members that
// are staying, or nodes with directories.
func (n *Node) isSafeElsewhere(scope engine.Scope) bool {
	e := n.core.Lock()
	defer n.core.Unlock()
	return e.IsHandedOff(scope) || e.IsKept(scope)
}

// isKept is like isSafeElsewhere, but ignores the members that have the data only in memory.
func (n *Node) isKept(scope engine.Scope) bool {
	e := n.core.Lock()
	defer n.core.Unlock()
	return e.IsKept(scope)
}

// isDelivered is like isKept, but also counts the other ends of streams that are only in memory.
// Such a node may rely on this one in turn, so it cannot stand in for this node's own members.
func (n *Node) isDelivered(scope engine.Scope) bool {
	e := n.core.Lock()
	defer n.core.Unlock()
	return e.IsDelivered(scope)
}

func (n *Node) hasAcknowledged(peer string, scope engine.Scope) bool {
	e := n.core.Lock()
	defer n.core.Unlock()
	return e.HasAcknowledged(peer, scope)
}

func (n *Node) hasStoredMember() bool {
	e := n.core.Lock()
	defer n.core.Unlock()
	return e.HasStoredMember(time.Now())
}

func (n *Node) fateOf(member string) engine.Fate {
	e := n.core.Lock()
	defer n.core.Unlock()
	return e.FateOf(time.Now(), member)
}

func (n *Node) streamPeers() []string {
	e := n.core.Lock()
	defer n.core.Unlock()
	return e.StreamPeers()
}

// endTerms holds further evidence for checkEnd. Each function may be nil.
type endTerms struct {
	// hasData reports whether a member has acknowledged the data, and so may outlive this node.
	hasData func(member string) bool
	// hasExited reports whether a member's process has ended, although the member has not left.
	hasExited func(transport.Member) bool

	// isDelivered allows the nodes beyond a stream to outlive this one; see Node.isDelivered.
	isDelivered bool
}

// errMayReturn describes a member that has stopped, but may restart from a directory.
var errMayReturn = errors.New("has stopped, and may have a directory that lacks the data: " +
	"stop this node while that one runs, or first call Retire if it is gone for good")

// mayRun reports whether a result of checkEnd is about a member that may be running.
func mayRun(survivor error) bool { return survivor != nil && !errors.Is(survivor, errMayReturn) }

// checkEnd returns nil if no member can outlive this node. Otherwise it names one that may, and
// prefers one that may be running.
func (n *Node) checkEnd(terms endTerms) error {
	e := n.core.Lock()
	former := e.FormerMembers(time.Now())
	n.core.Unlock()

	// A member that is no longer listed may still be running, like one that is listed as failed.
	members := map[string]transport.Member{}
	for _, name := range former {
		members[name] = transport.Member{Name: name, State: transport.Failed}
	}
	for _, m := range n.members() {
		members[m.Name] = m
	}
	delete(members, n.cfg.Name)

	var stopped error
	for _, name := range slices.Sorted(maps.Keys(members)) {
		err := n.checkEndOf(members[name], terms)
		if mayRun(err) {
			return err
		}
		if stopped == nil {
			stopped = err
		}
	}

	// This check comes after the member list was read, because the node may stop meanwhile. A
	// stopped node lists no members, and so looks like the last one.
	if err := n.checkAllKnown(); err != nil {
		return err
	}
	return stopped
}

// checkEndForLeave is checkEnd for a node that accounts for all of its data.
func (n *Node) checkEndForLeave() error {
	return n.checkEnd(endTerms{isDelivered: n.isDelivered(engine.AllData)})
}

// checkEndOf returns nil if a member is known to end along with this node.
func (n *Node) checkEndOf(m transport.Member, terms endTerms) error {
	fate := n.fateOf(m.Name)
	isBeyondStream := !m.Live() && !fate.IsMember && n.streams.HasHadPeers()
	if (isBeyondStream && terms.isDelivered) || (terms.hasData != nil && terms.hasData(m.Name)) {
		return nil
	}

	// A live member that seems retired may be a new process.
	hasLeft := m.State == transport.Left || (fate.IsRetired && (fate.HasStopped || !m.Live()))
	hasStopped := hasLeft || (m.Live() && fate.IsEnding) || (terms.hasExited != nil && terms.hasExited(m))

	switch {
	case hasStopped && fate.IsInMemory:
		return nil
	case hasStopped:
		return fmt.Errorf("member %q %w", m.Name, errMayReturn)
	case m.Live():
		return fmt.Errorf("member %q is listed as live, but has not acknowledged the data: "+
			"check the connection to it, or allow more time", m.Name)
	}
	return fmt.Errorf("node %q is unreachable, and may be running without the data: "+
		"stop this node while that one is reachable, or first call Retire if it is gone for good", m.Name)
}

// checkAllKnown returns an error if the cluster may have members that this node does not know.
func (n *Node) checkAllKnown() error {
	e := n.core.Lock()
	hasHadMembers, knowsMembership := e.HasHadMembers(), e.KnowsMembership()
	n.core.Unlock()
	knowsCluster := knowsMembership || n.startup.IsSynced()

	// Once a node has synced with members, it expects the seeds of those that have left to fail.
	for _, f := range n.transport.FailedSeeds() {
		if f.Foreign || !hasHadMembers || !knowsCluster {
			return fmt.Errorf("a seed may lead to members that lack the data, so correct it or remove it: %v", f)
		}
	}

	switch {
	case !knowsCluster:
		return errors.New("the node may not know all members yet: wait for Synced before you stop it")
	case !n.ownMember().Self || n.transport.Err() != nil:
		return errors.New("the node has stopped, and no longer knows its members")
	}
	return nil
}

// checkStreams returns an error if the cluster may live on at the other end of a stream, without
// the data in a scope.
func (n *Node) checkStreams(scope engine.Scope) error {
	if !n.streams.HasHadPeers() || n.isDelivered(scope) {
		return nil
	}

	// A server that has retired itself may leave a cluster behind, so a retirement counts only if
	// Retire was called on this node.
	all := n.streamPeers()
	if len(all) == 0 {
		return errors.New("the other end of a stream has not acknowledged the data: sync with it before you stop this node")
	}
	remaining := slices.DeleteFunc(all, n.hasRetired)
	if len(remaining) == 1 && n.fateOf(remaining[0]).HasStopped {
		return nil // see sendFarewell
	}

	for _, name := range remaining {
		if !n.hasAcknowledged(name, scope) {
			return fmt.Errorf("%q, the other end of a stream, has not acknowledged the data: "+
				"sync with it before you stop this node, or call Retire on this node if that one is gone for good", name)
		}
	}
	return nil
}

// sendFarewell gives the members the evidence that this node has stopped. keepsDir is false if the
// caller will erase the node's directory.
func (n *Node) sendFarewell(keepsDir bool) {
	keepsDir = keepsDir && n.store.OnDisk()

	// The only error is ErrClosed, and a closed node has no members.
	_ = n.core.Do(func(now time.Time, e *engine.Engine) (engine.Output, error) {
		return e.SendFarewell(now, keepsDir), nil
	})

	if keepsDir || n.hasPeers() {
		return
	}

	// A server retires this incarnation, which is named after the millisecond of its start. The next
	// process must get another one, even in virtual time.
	if n.streams.SendFarewellToServers() && time.Since(n.started) < time.Millisecond {
		time.Sleep(time.Millisecond)
	}

	// To the other end of any other stream, this node represents its whole cluster. So that end gets
	// a farewell only if no member or directory outlives this node.
	peers := n.streamPeers()
	if len(peers) == 1 && n.checkEnd(endTerms{}) == nil {
		_ = n.core.Do(func(now time.Time, e *engine.Engine) (engine.Output, error) {
			return e.SendFarewellOverStream(now, peers[0]), nil
		})
	}
}
