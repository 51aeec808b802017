package engine_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// Until a node has caught up with a peer passed to Meet, every round contacts that peer in addition
// to the scheduled one.
func TestRoundsPursueWhomOneHasMet(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	e := w.nodes[0].e
	for i := range 20 {
		e.SetPeer(w.now, fmt.Sprint("member", i), engine.PeerAlive)
	}
	e.SetGuest(w.now, "guest", true)
	e.Meet(w.now, "guest") // the exchange gets no answer
	for i := range 5 {
		w.now = w.now.Add(time.Minute)
		if !slices.ContainsFunc(e.Tick(w.now).Send, func(to engine.Envelope) bool { return to.To == "guest" }) {
			t.Errorf("round %d did not contact the stream peer", i+1)
		}
	}
}
