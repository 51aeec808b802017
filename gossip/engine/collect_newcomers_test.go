package engine

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
)

// A newcomer's messages and writes can arrive before membership lists it. It has not failed, so it gets no seat.
func TestUnlistedNewcomerIsNotExcluded(t *testing.T) {
	n := newResyncFixture(t, Config{})
	n.DeferVote()
	id := clock.Replica{Node: "new", Epoch: 1}
	syn := &Message{Kind: Syn, From: id}
	syn.SetFromNewcomer(true)
	n.voters.observeNewcomer(n.getOrAddPeer(id.Node), syn)
	n.state.setBounds(n.state.getOrAddReplica(id), 1, 1)
	if seats := n.voters.view(n.now).BeginSeatChanges(n.Now(n.now)); len(seats) > 0 {
		t.Errorf("the seats change to %v, want no change", seats)
	}
}
