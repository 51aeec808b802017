//go:build long

package engine_test

import (
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A replica may be pruned between two messages of a catch-up that was going to send it. The server
// must skip it and send the rest. Otherwise it would spread updates that no longer count, or panic
// over a replica that it has forgotten.
func TestCatchUpSkipsReplicaPrunedMeanwhile(t *testing.T) {
	t.Parallel()
	for name, superseded := range map[string]bool{"retained": false, "superseded": true} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1, 1, collecting)
			n := w.nodes[0]
			gone, last := clock.Replica{Node: "x", Epoch: 1}, clock.Replica{Node: "y", Epoch: 1}
			batches := []message.Batch{ // in the order of their timestamps, which the catch-up follows
				batch(writer, update(1, "first")), batch(gone, updateOf(gone, 1, "k")), batch(last, updateOf(last, 1, "last")),
			}
			for i, b := range batches {
				b.Updates[0].Time += clock.Timestamp(i)
				w.recordUpdate(b.Updates[0])
			}
			inject(t, w, n, newMessage(message.Push, 1, batches...))

			var sent []clock.Replica
			record := func(out engine.Output) {
				for _, env := range out.Send {
					for _, b := range env.Message.Batches {
						sent = append(sent, b.Replica)
					}
				}
			}
			grant := func(credit uint32, wanted ...message.DigestEntry) {
				m := newMessage(message.Pull, 2)
				m.CatchUp, m.Credit, m.Digest.Entries = true, credit, wanted
				record(inject(t, w, n, m))
			}
			start := syn(2)
			start.Credit = 0
			inject(t, w, n, start)
			grant(1, entry(writer, 0), entry(gone, 0), entry(last, 0)) // enough for one message

			if superseded {
				newer := updateOf(last, 2, "k")
				newer.Time += clock.Timestamp(len(batches))
				inject(t, w, n, newMessage(message.Push, 1, message.Batch{Replica: last, From: 1, Through: 2, Updates: []*model.Update{newer}}))
			}
			news := newMessage(message.Push, 1)
			news.From.Node = "other"
			news.Retired = []message.Retirement{{Node: gone.Node, Gone: gone.Epoch, Final: 1, Vanished: []uint64{gone.Epoch}}}
			inject(t, w, n, news)

			grant(1 << 20)
			for range 3 { // each Tick sends one message
				record(n.e.Tick(w.now))
			}
			if got, want := slices.Compact(sent), []clock.Replica{writer, last}; !slices.Equal(got, want) {
				t.Errorf("the catch-up sent batches of %v, want %v", got, want)
			}
		})
	}
}
