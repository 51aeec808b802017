package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/metadata"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/roster"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// A Member describes a node of the cluster, as seen by the local node.
type Member struct {
	transport.Member

	// Metadata is the value that the member set with [Config.Metadata] or [Node.SetMetadata]. It is nil if
	// the member has none, if it has not arrived yet, or if the member has failed or left. The local
	// node's entry has the current process's value as soon as Start returns, even if the node has not
	// published it yet. The caller may keep and modify the slice.
	Metadata []byte
}

// A MemberEvent reports a new member, or a change in a member's state, address, zone, or metadata. The
// embedded [Member] holds the new values.
type MemberEvent struct {
	Member

	// Before is the member's previous state. It has no meaning if Joined is true.
	Before transport.State

	// Joined reports whether the member is new to this iteration.
	Joined bool
}

// Members returns all known nodes, including this one, sorted by name. Nodes that have left or
// failed stay in the list for some time. Members returns nil if the node is closed. See
// gossip/docs/membership.md.
func (n *Node) Members() []Member { return n.withMetadata(n.members()) }

func (n *Node) withMetadata(members []transport.Member) []Member {
	if members == nil {
		return nil
	}
	all := make([]Member, len(members))
	for i, m := range members {
		all[i] = Member{Member: m, Metadata: n.metadata.Get(m)}
	}
	return all
}

// members returns the members without their metadata.
func (n *Node) members() []transport.Member {
	select {
	case <-n.Done():
		return nil
	default:
		all, _ := n.transport.Members()
		return all
	}
}

func (n *Node) hasPeers() bool {
	return slices.ContainsFunc(n.members(), func(m transport.Member) bool { return !m.Self && roster.IsLive(m) })
}

// MemberEvents returns an iterator over membership changes. It first yields each current member,
// including this node, with Joined set. It then yields changes until the context ends or the node
// closes. A live member that the transport forgets is reported as having left.
//
// The loop body may be slow and may call the node. A slow loop blocks nothing else; it may skip
// intermediate states, but always sees the latest one.
func (n *Node) MemberEvents(ctx context.Context) iter.Seq[MemberEvent] {
	return func(yield func(MemberEvent) bool) {
		tracker, subscription := roster.Track(n.transport), n.metadata.Subscribe()
		defer tracker.Stop()
		defer subscription.Stop()
		seen := seenMembers{byName: map[string]Member{}, metadata: n.metadata.Get}
		for {
			changes, changed := tracker.Changes()
			if slices.Contains(changes.Forgotten, n.cfg.Name) { // the transport has stopped, and no member has left
				changes = transport.Changes{}
			}
			select {
			case <-n.Done():
				return
			default:
			}
			for _, e := range seen.update(changes, subscription.Take(maps.Keys(seen.byName))) {
				if ctx.Err() != nil || !yield(e) {
					return
				}
			}
			select {
			case <-ctx.Done():
				return
			case <-n.Done():
				return
			case <-changed:
			case <-subscription.Ready():
			}
		}
	}
}

// seenMembers holds the members as one MemberEvents iteration last reported them.
type seenMembers struct {
	byName   map[string]Member
	metadata func(transport.Member) []byte // returns the current metadata
}

// update returns the events, sorted by name, for changes of membership and for the nodes whose
// metadata may have changed.
func (s seenMembers) update(c transport.Changes, metadataChanged iter.Seq[string]) (events []MemberEvent) {
	for _, name := range c.Forgotten {
		if old, ok := s.byName[name]; ok && old.State <= transport.Suspect {
			before := old.State
			old.State, old.Metadata = transport.Left, nil
			events = append(events, MemberEvent{Member: old, Before: before})
		}
		delete(s.byName, name)
	}
	compare := func(listed transport.Member) {
		m := Member{Member: listed, Metadata: s.metadata(listed)}
		old, ok := s.byName[m.Name]
		s.byName[m.Name] = m
		if !ok || old.State != m.State || old.Addr != m.Addr || old.Zone != m.Zone || !bytes.Equal(old.Metadata, m.Metadata) {
			events = append(events, MemberEvent{Member: m, Before: old.State, Joined: !ok})
		}
	}
	for _, m := range c.Members {
		compare(m)
	}
	for name := range metadataChanged {
		if m, ok := s.byName[name]; ok {
			compare(m.Member)
		}
	}
	slices.SortStableFunc(events, func(a, b MemberEvent) int { return strings.Compare(a.Name, b.Name) })
	return events
}

// SetMetadata replaces this node's metadata, which other nodes see in [Node.Members]. Metadata is
// opaque to the library; typical uses are a node's role or the address of its service. A nil value
// removes it.
//
// Metadata replicates like any other write. It is limited by [Config.MaxUpdate], and SetMetadata
// returns the same errors as [model.Presence.Set]. After a successful call, only another call changes
// the value. A call that fails is not retried, but it may have taken effect, for example if the
// context ended while it was waiting for the disk. This node's entry in Members shows whether it did.
func (n *Node) SetMetadata(ctx context.Context, metadata []byte) error {
	return n.metadata.Set(ctx, metadata)
}

// initMetadata attaches the metadata space, and writes Config.Metadata. If the node is still
// joining or its store is failing, a later maintenance pass does the write.
func (n *Node) initMetadata() error {
	var self transport.Member
	for _, m := range n.members() {
		if m.Self {
			self = m
		}
	}
	if err := n.attach(metadata.Space, n.metadata.Handle(self, n.cfg.Metadata), SpaceConfig{}); err != nil || n.startup.IsJoining() {
		return err
	}
	err := n.metadata.WriteInitial(context.Background())
	if err != nil && !errors.Is(err, ErrStore) && !errors.Is(err, ErrNotDurable) {
		return fmt.Errorf("gossip: Config.Metadata: %w", err)
	}
	return nil
}

// Retire declares that a failed node is permanently gone. The node no longer counts toward the
// majority that tombstone collection needs, and collection stops waiting for it and for its missing
// updates. The other nodes learn of the retirement through gossip.
//
// Retire is rarely needed, because a majority stops counting a failed node automatically. Call it
// when too few nodes remain to form a majority, or to let the cluster prune the version vector
// entry of a name that will not be used again.
//
// Retire does not remove writes that some node still holds; see gossip/docs/guarantees.md for the
// limits. If this node is not part of a majority, all existing replicas stay in the version vector
// permanently, because unreachable nodes may hold more of their writes. If the retired node turns
// out to be running, it continues as a new incarnation and keeps its writes.
//
// Retire returns [ErrAlive] if the named node is alive, [ErrUnknownNode] if the name is unknown,
// [ErrClosed], or the context's error.
func (n *Node) Retire(ctx context.Context, name string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return n.core.Do(func(now time.Time, e *engine.Engine) (engine.Output, error) {
		if name == n.cfg.Name {
			return engine.Output{}, fmt.Errorf("%w: %q is this node; call Leave to remove it from the cluster", ErrAlive, name)
		}
		return engine.Output{}, e.Retire(now, name)
	})
}
