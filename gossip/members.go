package gossip

import (
	"bytes"
	"context"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// A MemberEvent reports a new member, or a change in a member's state, address, or metadata. The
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
func (n *Node) Members() []Member {
	return n.withMetadata(n.members())
}

// members returns the members without their metadata.
func (n *Node) members() []transport.Member {
	select {
	case <-n.done:
		return nil
	default:
		all, _ := n.transport.Members()
		return all
	}
}

// MemberEvents returns an iterator over membership changes. It first yields each current member,
// including this node, with Joined set. It then yields changes until the context ends or the node
// closes. A live member that the transport forgets is reported as having left.
//
// The loop body may be slow and may call the node. A slow loop blocks nothing else; it may skip
// intermediate states, but always sees the latest one.
func (n *Node) MemberEvents(ctx context.Context) iter.Seq[MemberEvent] {
	return func(yield func(MemberEvent) bool) {
		tracker, described := track(n.transport), n.described.listen()
		defer tracker.Stop()
		defer n.described.stop(described)
		seen := seenMembers{byName: map[string]Member{}, metadata: n.described.values.Get}
		for {
			changes, changed := tracker.Changes()
			select {
			case <-n.done:
				return
			default:
			}
			for _, e := range seen.update(changes, n.described.take(described, maps.Keys(seen.byName))) {
				if ctx.Err() != nil || !yield(e) {
					return
				}
			}
			select {
			case <-ctx.Done():
				return
			case <-n.done:
				return
			case <-changed:
			case <-described.wake:
			}
		}
	}
}

// seenMembers is what a reader of MemberEvents was told.
type seenMembers struct {
	byName   map[string]Member
	metadata func(node string) ([]byte, bool) // as it is now
}

// update takes what has changed, and whose metadata may have. It returns the events, by name.
func (s seenMembers) update(c transport.Changes, described iter.Seq[string]) (events []MemberEvent) {
	for _, name := range c.Forgotten {
		if old, ok := s.byName[name]; ok && old.State <= transport.Suspect {
			before := old.State
			old.State = transport.Left
			events = append(events, MemberEvent{Member: old, Before: before})
		}
		delete(s.byName, name)
	}
	look := func(listed transport.Member) {
		m := Member{Member: listed}
		m.Metadata, _ = s.metadata(m.Name)
		old, ok := s.byName[m.Name]
		s.byName[m.Name] = m
		if !ok || old.State != m.State || old.Addr != m.Addr || !bytes.Equal(old.Metadata, m.Metadata) {
			events = append(events, MemberEvent{Member: m, Before: old.State, Joined: !ok})
		}
	}
	for _, m := range c.Members {
		look(m)
	}
	for name := range described {
		if m, ok := s.byName[name]; ok {
			look(m.Member)
		}
	}
	slices.SortStableFunc(events, func(a, b MemberEvent) int { return strings.Compare(a.Name, b.Name) })
	return events
}

const (
	// settling is how long a change of membership waits for others, for each member. Many changes come at once
	// when many nodes start: links are chosen once for all of them.
	settling = 200 * time.Microsecond
	// settlingMost is how long it waits at most.
	settlingMost = 50 * time.Millisecond
)

// membership tells the engine who is there.
func (n *Node) membership() {
	r := roster{removeAfter: n.cfg.RemoveAfter, peers: map[string]*rosterPeer{}}
	tracker := track(n.transport)
	defer tracker.Stop()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		changes, changed := tracker.Changes()
		now, members := time.Now(), changedPeers(changes)
		moved := r.update(now, members)
		formats := r.formats(members)
		var neighbours []string
		// The only error is ErrClosed.
		_ = n.do(func(now time.Time) (engine.Output, error) {
			for _, c := range moved {
				n.engine.SetPeer(now, c.name, c.state)
				n.streams.setMember(now, n.engine, c)
			}
			for _, m := range formats {
				n.engine.SetFormat(m.Name, engine.Format(m.Format))
			}
			n.meet(now, r.alive)
			n.setStandings(moved)
			n.throttle.setPeers(now, r.alive)
			n.waits.look(now, n.engine, nil)
			neighbours = n.streams.without(n.engine.Neighbours())
			return engine.Output{}, nil
		})
		if n.linker != nil {
			n.linker.Link(neighbours)
		}
		for _, c := range moved {
			n.log.Info("peer", "peer", c.name, "state", peerStates[c.state])
		}
		timer.Stop()
		if next, ok := r.next(); ok {
			timer.Reset(next.Sub(now))
		}
		select {
		case <-n.done:
			return
		case <-changed:
		case <-timer.C:
		}
		timer.Reset(time.Until(now.Add(min(time.Duration(len(r.peers)+1)*settling, settlingMost))))
		select {
		case <-n.done:
			return
		case <-timer.C:
		}
	}
}
