//go:build long

package engine_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A departing node names its retirement in each SYN and ACK, even if it has more records than it
// sends to a new peer. The messages stay within the smallest limits, with the longest name and history.
func TestDepartingNodeNamesItsRetirement(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 0, tinyMessages)
	n := w.add(strings.Repeat("n", message.MaxName))
	w.mustWrite(n, "s", "k", "v")

	history := syn(1)
	past := message.Retirement{Node: n.name}
	for i := range uint64(100) {
		history.Retired = append(history.Retired, message.Retirement{Node: fmt.Sprint("old", i), Gone: 1})
		past.Vanished = append(past.Vanished, n.e.Self().Epoch-100+i)
	}
	history.Retired = append(history.Retired, past)
	inject(t, w, n, history)
	n.e.SetPeer(w.now, "peer", engine.PeerAlive)

	n.e.Depart(w.now)
	sent := slices.Clone(inject(t, w, n, syn(2)).Send)
	sent = append(sent, n.e.Tick(w.now.Add(time.Minute)).Send...)

	isOwn := func(r message.Retirement) bool {
		return r.Node == n.name && r.Gone == n.e.Self().Epoch && r.Final == 1
	}
	named := map[message.Kind]bool{}
	for _, env := range sent {
		m := env.Message
		if slices.ContainsFunc(m.Retired, isOwn) {
			named[m.Kind] = true
		}
		limit := tinyMessages.MaxDatagram
		if env.Stream {
			limit = tinyMessages.MaxStream
		}
		if size := len(w.codec.Encode(m)); size > limit {
			t.Errorf("a %v has %d bytes, want at most %d", m.Kind, size, limit)
		}
	}
	if !named[message.Syn] || !named[message.Ack] {
		t.Errorf("the retirement is in %v, want it in the SYN and the ACK", named)
	}
}
