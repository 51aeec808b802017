package gossip

import (
	"bytes"
	"context"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// MemberEvent says that a member came, went, changed its state, or says something else
// of itself.
type MemberEvent struct {
	Member
	Before transport.State // meaningless when Joined
	Joined bool            // not known before
}

// Members returns all known nodes by name, this one included; nil once the node
// is closed. Nodes that left or failed are known for a while.
func (n *Node) Members() []Member {
	members, _ := n.members()
	return n.withMetadata(members)
}

// members returns the members, and a channel that is closed when they change.
func (n *Node) members() ([]transport.Member, <-chan struct{}) {
	select {
	case <-n.done:
		return nil, n.done
	default:
		return n.transport.Members()
	}
}

// MemberEvents yields the current members as joined, this one included, then
// every change, until ctx is done or the node is closed. A slow reader misses
// intermediate states, never the latest, and holds up nobody: the loop body may
// take its time and call the node. A member that is forgotten without having
// failed counts as left.
func (n *Node) MemberEvents(ctx context.Context) iter.Seq[MemberEvent] {
	return func(yield func(MemberEvent) bool) {
		seen := map[string]Member{}
		for {
			described := n.described.next()
			members, changed := n.members()
			if changed == n.done {
				return
			}
			for _, e := range memberEvents(seen, n.withMetadata(members)) {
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
			case <-described:
			}
		}
	}
}

// memberEvents returns how members differ from those seen, by name, and notes
// them as seen.
func memberEvents(seen map[string]Member, members []Member) []MemberEvent {
	var events []MemberEvent
	known := make(map[string]bool, len(members))
	for _, m := range members {
		known[m.Name] = true
		old, ok := seen[m.Name]
		seen[m.Name] = m
		if !ok || old.State != m.State || old.Addr != m.Addr || !bytes.Equal(old.Metadata, m.Metadata) {
			events = append(events, MemberEvent{Member: m, Before: old.State, Joined: !ok})
		}
	}
	for name, old := range seen {
		if known[name] {
			continue
		}
		delete(seen, name)
		if old.State == transport.Alive || old.State == transport.Suspect {
			before := old.State
			old.State = transport.Left
			events = append(events, MemberEvent{Member: old, Before: before})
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
	changes := changesOf(n.transport)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		members, changed := changes()
		now := time.Now()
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
