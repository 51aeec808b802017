package swim

import (
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/mlwire"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/roster"
)

// gossipFanout is the number of peers that get a packet in each round, as in memberlist.
const gossipFanout = 3

// gossiper sends memberlist's backlog to random peers. Unlike memberlist's own timer, its timer
// runs only while there is news, because waking up is most of an idle node's cost.
type gossiper struct {
	backlog    *mlwire.Backlog // set with the list
	roster     *roster.Roster
	send       func(packet []byte, to memberlist.Address) (time.Time, error)
	packetSize int
	interval   time.Duration // Config.GossipInterval
	toTheDead  time.Duration // Config.GossipToTheDead
	news       chan struct{} // capacity 1; see expectNews
}

// expectNews starts the rounds. memberlist does not report that it has queued news, so the handler
// of each event that can cause news calls expectNews, before or after the news is queued.
func (g *gossiper) expectNews() {
	select {
	case g.news <- struct{}{}:
	default: // a signal is already pending
	}
}

// check starts the rounds if memberlist has queued news long after the event that caused it.
func (g *gossiper) check() {
	if g.backlog.HasNews() && !g.roster.IsAlone() {
		g.expectNews()
	}
}

// run gossips until stopped is closed. The rounds are at multiples of the interval after origin, so
// news waits for half an interval on average.
func (g *gossiper) run(origin time.Time, stopped <-chan struct{}) {
	for {
		select {
		case <-g.news:
		case <-stopped:
			return
		}

		// The first round may come before the news is queued, so it is never the last.
		for round, sent := 0, false; sent || round < 2; round++ {
			select {
			case <-time.After(g.interval - time.Since(origin)%g.interval):
				sent = g.round()
			case <-stopped:
				return
			}
		}
	}
}

// round sends news to a few peers, and reports whether there was any to send.
func (g *gossiper) round() (sent bool) {
	if !g.backlog.HasNews() {
		return false
	}
	for _, p := range shuffled(g.roster.Sample(gossipFanout, g.toTheDead)) {
		packet := g.backlog.NextPacket(g.packetSize)
		if packet == nil {
			break
		}
		_, _ = g.send(packet, p.Node.FullAddress()) // news is repeated, and probes find broken paths
		sent = true
	}
	return sent
}
