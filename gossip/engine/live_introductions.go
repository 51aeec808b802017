package engine

import (
	"slices"
	"strings"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine/internal/state"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bookkeeping"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// An introduction is the first batch of a process, if it holds only tags and metadata. Often no
// other update follows, so a broadcast tree would be wasted. Flooding all links would be the
// largest cost of starting a cluster. Instead, a node relays an introduction over three links: both
// ways around the ring, which reaches every node even if one is stuck, and to one hashed neighbor,
// which keeps the routes short.

// isIntroduction reports whether b is an introduction.
func isIntroduction(b *message.Batch) bool {
	isData := func(u *model.Update) bool { return !strings.HasPrefix(u.Space, bookkeeping.ReservedPrefix) }
	return b.From == 0 && len(b.Updates) > 0 && !slices.ContainsFunc(b.Updates, isData)
}

// routeFirstUpdates chooses the links for the updates that the live batch b has just added to r, if
// r has no broadcast tree yet. had is the version of r before that batch.
func (bc *broadcaster) routeFirstUpdates(r *state.Replica, b *message.Batch, had clock.Version) {
	switch {
	case had == 0 && isIntroduction(b) && bc.isLinked():
		bc.relayIntroduction(r)
	case had == 0:
		bc.borrowTrees(r)
	case bc.links.Widen(&r.Live):
		bc.borrowTrees(r)
	}
}

// relayIntroduction limits the updates of r that are known so far to three of the members' links.
func (bc *broadcaster) relayIntroduction(r *state.Replica) {
	var linked []string
	for _, l := range bc.links.All() {
		if l.IsSubstitutable() {
			linked = append(linked, l.Peer)
		}
	}
	bc.links.Narrow(&r.Live, bc.peers.neighbors.Closest(linked))
}
