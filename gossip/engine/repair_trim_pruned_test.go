//go:build long

package engine_test

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A node that prunes a replica during a peer's trim still says that it lacks the replica's updates.
// The replica may be revived before the peer notices the pruning.
func TestTrimIsAnsweredForPrunedReplica(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, collecting)
	n := w.nodes[0]
	inject(t, w, n, syn(1))
	pruning := newMessage(message.Push, 0)
	pruning.From.Node = "pruner"
	pruning.Retired = []message.Retirement{{
		Node: writer.Node, Vanished: []uint64{writer.Epoch}, Prunings: []message.Pruning{{Epoch: writer.Epoch, Version: 1}},
	}}
	inject(t, w, n, pruning)

	request := newMessage(message.Repair, 1)
	request.Repair = &message.RepairStep{
		Phase: message.RepairHashes, Space: "s", Hashes: []message.ReplicaHash{{Replica: writer, Through: 1, Hash: message.Hash{Lo: 1}}},
	}
	for _, sent := range inject(t, w, n, request).Send {
		if step := sent.Message.Repair; step != nil && len(step.Hashes) == 1 {
			return
		}
	}
	t.Errorf("no answer says that the updates of %v differ", writer)
}
