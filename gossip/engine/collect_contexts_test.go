//go:build long

package engine_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func neededContext(n *node, u *model.Update) clock.Vector {
	var tx model.Tx
	n.e.HostRules().Begin(&tx)
	return tx.NeededContext(u)
}

// An update that arrives late is older than the stable time, but the other members lack it. Its
// context is needed until they have it.
func TestLateUpdateKeepsItsContext(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 5, collecting)
	w.skipChecks = true // the oracle does not know the injected updates
	first, late, _ := shadowHistory()
	late.Kind = first.Kind
	for _, n := range w.nodes {
		shadowRegister(t, n)
		shadowPush(t, w, n, first)
	}
	w.run(2 * time.Minute)

	n := w.nodes[0]
	shadowPush(t, w, n, late)
	if got := neededContext(n, late); !got.Covers(first.Dot) {
		t.Errorf("needed context = %v, want it to cover %v, which the other members retain", got, first.Dot)
	}
	w.until(5*time.Minute, "the context is no longer needed", func() bool { return neededContext(n, late).Len() == 0 })
}

// An update beyond the version at which its replica was pruned may return, so contexts keep naming it.
func TestContextKeepsRevivableUpdate(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, collecting)
	w.skipChecks = true
	n := w.nodes[0]
	shadowRegister(t, n)
	m := newMessage(message.Push, 1)
	m.Retired = []message.Retirement{{
		Node: writer.Node, Vanished: []uint64{writer.Epoch}, Prunings: []message.Pruning{{Epoch: writer.Epoch, Version: 1}},
	}}
	inject(t, w, n, m)
	w.run(2 * time.Minute)
	_, u, _ := shadowHistory()
	for version, want := range map[clock.Version]int{1: 0, 2: 1} {
		u.Context = clock.NewVector([]clock.Entry{{Replica: writer, Version: version}})
		if got := neededContext(n, u); got.Len() != want {
			t.Errorf("needed part of %v = %v, want %d entries", u.Context, got, want)
		}
	}
}

// Peers would skip an update that is replaced before it is sent. A shorter context would make them resync.
func TestUnsentUpdateKeepsItsContext(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, collecting)
	w.skipChecks = true
	pruneAnnounce(t, w, writer, 1, w.nodes...)
	w.run(2 * time.Minute)
	n := w.nodes[0]
	w.mustWrite(n, "s", "k", "v")
	_, u, _ := shadowHistory()
	u.Dot = clock.Dot{Replica: n.e.Self(), Version: n.e.LastVersion()}
	if got := neededContext(n, u); got.Len() != 1 {
		t.Errorf("needed context = %v, want %v", got, u.Context)
	}
	w.until(time.Minute, "the context is no longer needed", func() bool { return neededContext(n, u).Len() == 0 })
}
