package engine_test

import (
	"math/rand"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
)

// Nodes with the same seed number their exchanges differently. Otherwise two exchanges that they
// start with each other would be mistaken for one.
func TestExchangesOfOneSeed(t *testing.T) {
	t.Parallel()
	now := time.UnixMilli(1_700_000_000_000)
	first := func(self, peer string) uint64 {
		e, err := engine.New(now, engine.Config{
			Self: clock.Replica{Node: self, Epoch: 1}, Cluster: "c", Codec: wire.New("c"), Rand: rand.New(rand.NewSource(1)),
		})
		if err != nil {
			t.Fatal(err)
		}
		e.SetPeer(now, peer, engine.PeerAlive)
		out := e.Tick(e.Next())
		if len(out.Send) != 1 || out.Send[0].Message.Kind != engine.Syn {
			t.Fatalf("%s begins with %v, want a SYN", self, out.Send)
		}
		return out.Send[0].Message.Exchange
	}
	a, b := first("a", "b"), first("b", "a")
	if distance := max(a, b) - min(a, b); distance < 1<<20 {
		t.Errorf("the first exchanges of a and b are %d and %d, want them far apart", a, b)
	}
}
