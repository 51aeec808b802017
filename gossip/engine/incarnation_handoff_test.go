//go:build long

package engine_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A node leaves just as a member returns that has missed a collected delete. The leaving node stops as
// soon as it may. By then the member must know of the delete, even if no update is left to hand off, or
// if the incarnation that deleted the key has been pruned.
func TestHandoffIncludesCollectedDeletes(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ keepsKey, prunes bool }{
		"another key stays": {keepsKey: true}, "no key stays": {}, "deleter is pruned": {prunes: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, 1, 3, forgetting)
			w.skipChecks = true // the oracle does not know the deletes of a pruned replica
			leaver, deleter, away := w.nodes[0], w.nodes[1], w.nodes[2]
			w.mustWrite(away, "s", "k", "value")
			w.converge(time.Minute)
			w.isolate(away)
			w.markFailed(away)
			w.mustWrite(deleter, "s", "k", "")
			if tt.keepsKey {
				w.mustWrite(deleter, "s", "kept", "value")
			}
			w.until(time.Minute, "the tombstone is collected", func() bool { return w.tombstones() == 0 })
			if former := deleter.e.Self(); tt.prunes {
				deleter = w.restart(deleter, former.Epoch+1)
				w.setPeerState(leaver, engine.PeerAlive, deleter)
				w.until(time.Minute, "the incarnation is pruned", func() bool { return leaver.e.IsVanished(former) })
			}

			w.crash(deleter)
			w.connectOnly(leaver, away)
			w.announce()
			w.faults.delay = 10 * time.Millisecond
			leaver.e.BeginHandoff(w.now)
			w.until(10*time.Second, "the handoff is done", func() bool { return leaver.e.Handoff().Done })
			if got := away.valueOf("k"); got != "" {
				t.Errorf("the handoff is done, but the receiver still has k = %q", got)
			}
		})
	}
}

// A node that rejoins after it began to leave takes the handoffs of other nodes again.
func TestRejoinEndsHandoff(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, collecting)
	receiver, leaver := w.nodes[0], w.nodes[1]
	receiver.e.BeginHandoff(w.now)
	receiver.e.Rejoin()
	w.mustWrite(leaver, "s", "k", "value")
	leaver.e.BeginHandoff(w.now)
	w.until(10*time.Second, "the handoff is done", func() bool { return leaver.e.Handoff().Done })
}

// A receiver's resync with the leaving node counts as progress, however long its comparison takes. One
// that starts over again and again does not, or the node would never stop.
func TestHandoffProgressesDuringResync(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, collecting)
	n := w.nodes[0]
	n.e.SetPeer(w.now, "peer", engine.PeerAlive)
	n.e.BeginHandoff(w.now)
	progresses := func(exchange uint64) bool {
		before, m := n.e.Handoff().Progress, newMessage(message.Repair, exchange)
		m.Repair = &message.RepairStep{Phase: message.RepairAsk, Space: "s"}
		inject(t, w, n, m)
		return n.e.Handoff().Progress > before
	}
	for step := range 100 {
		if !progresses(1) {
			t.Fatalf("step %d of the first resync is not progress", step)
		}
	}
	for exchange := range uint64(100) {
		progresses(exchange + 2)
	}
	if progresses(200) {
		t.Error("a step still counts as progress after 100 resyncs")
	}
}

// A dirty node may be unable to pass on its writes before it has recovered. So its own transfers count as progress.
func TestHandoffProgressesDuringOwnRecovery(t *testing.T) {
	t.Parallel()
	w, _, joiners := newCatchUpWorld(t, 1, 1)
	n := joiners[0]
	w.announce()
	w.until(time.Minute, "the catch-up is delivering", func() bool { return n.e.Stats().UpdatesApplied >= catchUpKeys/4 })
	writer := clock.Replica{Node: "writer", Epoch: 1}
	makeDirty(t, w, n, writer, updateOf(writer, 2, "k"))
	w.mustWrite(n, "s", "own", "v")
	n.e.BeginHandoff(w.now)

	// No message is delivered. The first round could count merely because the peer has just been heard.
	for round := range 3 {
		before := n.e.Handoff().Progress
		n.e.Hurry(w.now)
		w.now = w.now.Add(100 * time.Millisecond)
		n.e.Tick(w.now)
		if n.e.Handoff().Progress == before {
			t.Errorf("round %d of the node's own catch-up is not progress", round)
		}
	}
}

// A new node has copied the leaving node's state while that node was dirty. It lacks the deleted value, but
// cannot tell that it is dead, and would accept it from the member that missed the delete.
func TestHandoffWaitsUntilReceiverIsInformed(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 3, forgetting)
	w.skipChecks = true // the horizon below is above every written version
	leaver, fresh, away := w.nodes[0], w.nodes[1], w.nodes[2]
	w.mustWrite(away, "s", "k", "value")
	w.converge(time.Minute)
	w.isolate(away)
	w.markFailed(away)
	w.mustWrite(leaver, "s", "k", "")
	w.until(time.Minute, "the tombstone is collected", func() bool { return w.tombstones() == 0 })

	fresh = w.restart(fresh, fresh.e.Self().Epoch+1)
	w.connectOnly(leaver, fresh)
	w.announce()
	leaver.e.RaiseHorizon(w.now, clock.Dot{Replica: fresh.e.Self(), Version: 1})
	w.run(2 * time.Second)

	// The leaving node becomes clean, but the next resync is delayed.
	resumeAt := w.now.Add(3 * time.Second)
	w.intercept = func(m *message.Message, _ *delivery) bool {
		return m.Kind != message.Syn || m.From != fresh.e.Self() || w.now.After(resumeAt)
	}
	w.mustWrite(fresh, "s", "other", "value")
	leaver.e.Hurry(w.now)
	w.until(2*time.Second, "the leaving node is clean", leaver.e.Clean)
	leaver.e.BeginHandoff(w.now)
	w.until(time.Minute, "the node departs", func() bool { return leaver.e.TryDepart(w.now) })

	w.crash(leaver)
	w.remove(leaver.name)
	w.connectOnly(fresh, away)
	w.converge(5 * time.Minute)
	if got := away.valueOf("k"); got != "" {
		t.Errorf("k = %q after the handoff, want it to stay deleted", got)
	}
}

// A leaving node that is dirty cannot inform the receiver, so its handoff must wait.
func TestDirtyNodeKeepsCollectedDeletes(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 3, forgetting)
	w.skipChecks = true // the horizon below is above every written version
	leaver, fresh, away := w.nodes[0], w.nodes[1], w.nodes[2]
	w.mustWrite(away, "s", "k", "value")
	w.converge(time.Minute)
	w.isolate(away)
	w.markFailed(away)
	w.mustWrite(leaver, "s", "k", "")
	w.until(time.Minute, "the tombstone is collected", func() bool { return w.tombstones() == 0 })

	fresh = w.restart(fresh, fresh.e.Self().Epoch+1)
	w.connectOnly(leaver, fresh)
	w.announce()
	leaver.e.RaiseHorizon(w.now, clock.Dot{Replica: fresh.e.Self(), Version: 1})
	leaver.e.BeginHandoff(w.now)
	cleanAt := w.now.Add(20 * time.Second)
	w.until(time.Minute, "the node departs or has waited", func() bool { return leaver.e.TryDepart(w.now) || w.now.After(cleanAt) })

	w.mustWrite(fresh, "s", "other", "value") // the leaving node can now reach its horizon
	w.until(time.Minute, "the node departs", func() bool { return leaver.e.TryDepart(w.now) })
	w.crash(leaver)
	w.remove(leaver.name)
	w.connectOnly(fresh, away)
	w.converge(5 * time.Minute)
	if got := away.valueOf("k"); got != "" {
		t.Errorf("k = %q after the handoff, want it to stay deleted", got)
	}
}

// Two new nodes are cut off from the only node that knows of a collected delete. Neither can inform the other, so
// one can leave once the other has its updates.
func TestHandoffBetweenUninformedNodes(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 3, collecting)
	w.skipChecks = true // the horizon below is above every written version
	informed, leaver, receiver := w.nodes[0], w.nodes[1], w.nodes[2]
	w.mustWrite(informed, "s", "k", "value")
	w.mustWrite(informed, "s", "k", "")
	w.converge(time.Minute)
	w.until(time.Minute, "the tombstone is collected", func() bool { return w.tombstones() == 0 })

	leaver = w.restart(leaver, leaver.e.Self().Epoch+1)
	receiver = w.restart(receiver, receiver.e.Self().Epoch+1)
	w.announce()
	w.intercept = func(m *message.Message, _ *delivery) bool { return m.Kind != message.Repair }
	informed.e.RaiseHorizon(w.now, clock.Dot{Replica: receiver.e.Self(), Version: 1})
	w.until(time.Minute, "both need a resync", func() bool { return leaver.e.IsUnsure() && receiver.e.IsUnsure() })
	w.isolate(informed)
	w.markFailed(informed)
	w.intercept = nil

	w.mustWrite(leaver, "s", "own", "value")
	leaver.e.BeginHandoff(w.now)
	w.until(time.Minute, "the handoff is done", func() bool { return leaver.e.Handoff().Done })
	if got := receiver.valueOf("own"); got != "value" || receiver.e.Clean() {
		t.Errorf("the receiver has own = %q, and Clean = %t; want value, false", got, receiver.e.Clean())
	}
}

// A node that knows of no collected deletes has none to pass on, so an uninformed receiver can take its state.
func TestHandoffWithoutCollectedDeletes(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 3, collecting)
	informed, leaver, receiver := w.nodes[0], w.nodes[1], w.nodes[2]
	w.mustWrite(informed, "s", "k", "value")
	w.mustWrite(informed, "s", "k", "")
	w.converge(time.Minute)
	w.until(time.Minute, "the tombstone is collected", func() bool { return w.tombstones() == 0 })

	// The receiver refuses a hole below the floor, and is cut off before its resync.
	leaver = w.restart(leaver, leaver.e.Self().Epoch+1)
	receiver = w.restart(receiver, receiver.e.Self().Epoch+1)
	w.intercept = func(m *message.Message, _ *delivery) bool { return !m.Cleaning }
	w.isolate(leaver)
	w.announce()
	w.until(time.Minute, "the receiver needs a resync", receiver.e.IsUnsure)
	w.connectOnly(leaver, receiver)
	w.markFailed(informed)
	w.intercept = nil
	w.skipChecks = true                                                             // the horizon is above every written version
	leaver.e.RaiseHorizon(w.now, clock.Dot{Replica: receiver.e.Self(), Version: 1}) // a clean node would make the receiver clean
	w.run(2 * time.Second)

	w.mustWrite(leaver, "s", "own", "value")
	leaver.e.BeginHandoff(w.now)
	w.until(time.Minute, "the handoff is done", func() bool { return leaver.e.Handoff().Done })
	if got := receiver.valueOf("own"); got != "value" || receiver.e.Clean() {
		t.Errorf("the receiver has own = %q, and Clean = %t; want value, false", got, receiver.e.Clean())
	}
}
