package swim

import (
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/roster"
)

// maxAnnounced is the largest number of members to which a node announces itself.
const maxAnnounced = 100

// announcer tells the members of a process that has just joined, because a member cannot answer a
// process that it does not list. Gossip makes up for a lost packet, and informs a larger cluster.
type announcer struct {
	roster    *roster.Roster
	publisher *publisher
	send      func(packet []byte, to memberlist.Address) (time.Time, error)

	mu       sync.Mutex
	informed map[netip.AddrPort]bool // the live members at the last call of announce
}

// announce sends this process's announcement to the live members that have not been sent one.
func (a *announcer) announce() {
	live, _ := a.roster.Counts()
	if live > maxAnnounced {
		return
	}

	packet := a.publisher.announcement()
	a.mu.Lock()
	defer a.mu.Unlock()
	before := a.informed
	a.informed = map[netip.AddrPort]bool{}
	for _, p := range a.roster.LivePeers() {
		if !before[p.Addr] {
			_, _ = a.send(packet, p.Node.FullAddress())
		}
		a.informed[p.Addr] = true
	}
}
