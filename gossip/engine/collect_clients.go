package engine

import (
	"slices"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/members"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/clients"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// The end of a stream is not a failure, so a stream peer's last report keeps it a member for
// RemoveAfter. No later view agrees with that report, which blocks both collection and a vote to
// exclude the peer. A client is a stream peer that its server excludes without a vote (R16).

func init() {
	clients.Exclude = func(e any, now time.Time, name string) { e.(*Engine).excludeClient(now, name) }
	clients.AreAwaited = func(e any) bool { return e.(*Engine).awaitsStreamPeers() }
	clients.AreExclusionsShared = func(e any) bool { return e.(*Engine).hasHandedOffSeats() }
}

// excludeClient implements [clients.Exclude]. Tombstones are held for the client as for a failed
// node (R10), and it is readmitted like one.
func (e *Engine) excludeClient(now time.Time, name string) {
	if !e.cfg.Collect || e.peers.counts.legacy > 0 || e.voters.isFromMembership(name) {
		return
	}

	seat := e.voters.seats.ClientExclusion(name, e.time.now(now))
	e.changeSeats(now, []message.Seat{seat})
}

// isFromMembership reports whether membership lists a node, or has listed it and it still votes.
func (vs *voters) isFromMembership(name string) bool {
	return vs.memberRecord(name).Epoch > 0 || vs.former[name] > 0
}

// awaitsStreamPeers implements [clients.AreAwaited].
func (e *Engine) awaitsStreamPeers() bool {
	knowsOfStreams := len(e.voters.remote) > 0
	if !knowsOfStreams || e.upstreams.follows {
		return false
	}

	return slices.ContainsFunc(e.collector.obstacles(), func(o members.Obstacle) bool {
		if o.Node == "" || o.Node == e.state.self.Node || o.Reporting {
			return false
		}
		p := e.peers.byName[o.Node]
		isConnected := p != nil && p.state == PeerAlive
		return !isConnected && !e.voters.isFromMembership(o.Node) && !e.IsGone(o.Node)
	})
}

// hasHandedOffSeats implements [clients.AreExclusionsShared].
func (e *Engine) hasHandedOffSeats() bool { return e.handoff.seatSum == e.voters.seats.Sum() }
