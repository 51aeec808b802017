//go:build long

package engine_test

import (
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A debtWorld has two debtors that show the key "k". The creditor has deleted that key and
// collected the tombstone, and was cut off in the middle of their resyncs. The keeper, which is cut
// off too, still retains the tombstone.
type debtWorld struct {
	*world
	creditor, keeper *node
	debtor, other    *node
	deleted          clock.Dot
}

func newDebtWorld(t *testing.T, cfg engine.Config) *debtWorld {
	t.Helper()
	w := &debtWorld{world: newWorld(t, 1, 4, cfg)}
	w.skipChecks = true // the collection is forced
	w.creditor, w.debtor, w.other = w.nodes[0], w.nodes[1], w.nodes[2]
	w.keeper = w.nodes[3]
	w.mustWrite(w.debtor, "s", "k", "value")
	w.converge(time.Minute)

	w.connectOnly(w.creditor, w.keeper)
	w.mustWrite(w.creditor, "s", "k", "")
	w.deleted = clock.Dot{Replica: w.creditor.e.Self(), Version: w.creditor.e.LastVersion()}
	w.mustWrite(w.creditor, "s", "kept", "value")
	w.syncOnce(w.keeper, w.creditor)
	w.forceCollection(w.creditor)

	w.isolate(w.keeper)
	w.markFailed(w.keeper)
	w.intercept = func(m *message.Message, _ *delivery) bool { return m.Kind != message.Repair }
	w.until(time.Minute, "both have the floor", func() bool {
		return sameVector(w.debtor, w.creditor) && sameVector(w.other, w.creditor)
	})
	w.queue = nil
	w.intercept = nil
	w.connectOnly(w.debtor, w.other)
	w.markFailed(w.creditor)

	// The debt must not wait for RemoveAfter.
	w.until(cfg.RemoveAfter/2, "both are in debt", func() bool { return isInDebt(w.debtor) && isInDebt(w.other) })
	return w
}

func isInDebt(n *node) bool { return len(n.e.Debt()) > 0 }

func acknowledges(n *node, d clock.Dot) bool {
	seen, _ := n.e.Reflects(d)
	return seen && !n.e.IsInDoubt(d)
}

// reunite lets the creditor return, and checks that it repays the debts.
func (w *debtWorld) reunite() {
	w.t.Helper()
	w.cut = nil
	w.announce()
	w.until(time.Minute, "the debts are repaid", func() bool { return !isInDebt(w.debtor) && !isInDebt(w.other) })
	w.converge(time.Minute)
	w.wantEverywhere("k", "")
	if !acknowledges(w.debtor, w.deleted) {
		w.t.Error("the former debtor does not acknowledge the delete")
	}
}

func TestDebtorsConfirmOtherWrites(t *testing.T) {
	t.Parallel()
	w := newDebtWorld(t, collecting)
	w.mustWrite(w.debtor, "s", "new", "value")
	if _, ok := w.confirm(w.debtor, 2, time.Second); !ok {
		t.Error("the other debtor does not confirm a new write")
	}
	if acknowledges(w.debtor, w.deleted) {
		t.Errorf("the debtor acknowledges the delete, and shows k = %q", w.debtor.valueOf("k"))
	}
	w.reunite()
}

// A later write of the creditor covers its delete too, so it is not acknowledged before the
// repayment.
func TestDebtorDoubtsLaterWritesOfCreditor(t *testing.T) {
	t.Parallel()
	w := newDebtWorld(t, collecting)
	w.mustWrite(w.creditor, "s", "later", "value")
	later := clock.Dot{Replica: w.creditor.e.Self(), Version: w.creditor.e.LastVersion()}

	w.cut = nil
	w.announce()
	w.until(time.Minute, "the write is acknowledged", func() bool { return acknowledges(w.debtor, later) })
	if got := w.debtor.valueOf("k"); got != "" {
		t.Errorf("the debtor acknowledges the later write, and shows k = %q", got)
	}
}

// The writes of a later incarnation cover the owed delete too, even if they arrive through another node.
func TestDebtorDoubtsLaterIncarnation(t *testing.T) {
	t.Parallel()
	w := newDebtWorld(t, collecting)
	later := clock.Dot{Replica: w.deleted.Replica, Version: 1}
	later.Replica.Epoch++
	if !w.debtor.e.IsInDoubt(later) {
		t.Errorf("IsInDoubt(%v) = false while the writer is away, want true", later)
	}
}

// A creditor cannot hand off to its debtors. They say so in two ways: release 0.14 reads only the
// flag, and the flag is missing if the creditor has just learned of the delete.
func TestCreditorRepaysBeforeItLeaves(t *testing.T) {
	t.Parallel()
	for name, strip := range map[string]func(*message.Message){
		"flag only":   func(m *message.Message) { m.Doubts = nil },
		"doubts only": func(m *message.Message) { m.Stale = false },
	} {
		t.Run(name, func(t *testing.T) {
			w := newDebtWorld(t, collecting)
			w.crash(w.keeper)
			w.intercept = func(m *message.Message, d *delivery) bool {
				changed := *m
				if m.Kind == message.Ack && m.Clean {
					strip(&changed)
				}
				d.bytes = w.codec.Encode(&changed)
				return m.Kind != message.Repair && !m.RequestsResync() && (m.Kind != message.Syn || m.From == w.creditor.e.Self())
			}
			w.cut = nil
			w.announce()
			w.creditor.e.BeginHandoff(w.now)
			w.run(5 * time.Second)
			if w.creditor.e.Handoff().Done {
				t.Fatal("the handoff is done, although no other node knows of the delete")
			}

			w.intercept = nil
			w.until(time.Minute, "the handoff is done", func() bool { return w.creditor.e.Handoff().Done })
			if w.debtor.valueOf("k") != "" && w.other.valueOf("k") != "" {
				t.Error("the handoff is done, and both receivers show k")
			}
		})
	}
}

// Release 0.14 shows its doubts only in a resync. One resync must be enough to rule such a peer
// out.
func TestDebtorResyncsOnceWithSilentDebtor(t *testing.T) {
	t.Parallel()
	w := newDebtWorld(t, collecting)
	asked := map[uint64]bool{}
	w.rewrite(func(m *message.Message) {
		if m.RequestsResync() {
			asked[m.Exchange] = true
		}
		if m.Kind == message.Ack && m.From == w.other.e.Self() && !asked[m.Exchange] {
			m.Doubts = nil
		}
	})

	before := w.debtor.e.Stats().Repairs
	w.run(5 * time.Minute)
	if got := w.debtor.e.Stats().Repairs - before; got != 1 || !isInDebt(w.debtor) {
		t.Errorf("%d resyncs, in debt: %t; want 1, true", got, isInDebt(w.debtor))
	}
}

type allowAll struct{}

func (allowAll) Refuses(*model.Update) bool { return false }

// With Rights, clean nodes take each other's updates unchecked. A debtor would undo the delete.
func TestDebtorIsNotTrusted(t *testing.T) {
	t.Parallel()
	cfg := collecting
	cfg.Rights = allowAll{}
	w := newDebtWorld(t, cfg)

	w.cut = nil
	w.announce()
	for range 3 {
		w.syncOnce(w.creditor, w.debtor)
	}
	if got := w.creditor.valueOf("k"); got != "" {
		t.Errorf("the creditor shows k = %q, want it to stay deleted", got)
	}
}

// A creditor may still retain the tombstone that others have collected. If it inherited the debt
// along with a debtor's verdict on that tombstone, no node would be left to repay it.
func TestCreditorDoesNotInheritDebt(t *testing.T) {
	t.Parallel()
	w := newDebtWorld(t, collecting)
	w.cut = nil
	w.announce()
	keeper := w.keeper
	keeper.e.RequireResync()
	w.connectOnly(keeper, w.debtor)
	w.resyncOnce(keeper, w.debtor)
	if isInDebt(keeper) || keeper.status().Tombstones > 0 {
		t.Errorf("Debt = %v with %d tombstones, want neither", keeper.e.Debt(), keeper.status().Tombstones)
	}
}

// A keeper that has heard of no collection declares nothing dead, and a debtor rejects its
// tombstone. The debt must not end while the debtor shows the value. A keeper of release 0.14
// ignores the floors in a comparison.
func TestKeeperRepaysOnlyWithTheDelete(t *testing.T) {
	t.Parallel()
	for _, readsFloors := range []bool{true, false} {
		w := newDebtWorld(t, collecting)
		w.crash(w.creditor)
		w.rewrite(func(m *message.Message) {
			m.Reports = nil
			if m.Repair != nil && !readsFloors {
				step := *m.Repair
				step.Hashes = slices.Clone(step.Hashes)
				for i := range step.Hashes {
					step.Hashes[i].Floor = 0
				}
				m.Repair = &step
			}
		})
		w.cut = nil
		w.announce()
		w.until(time.Minute, "the delete is acknowledged", func() bool { return acknowledges(w.debtor, w.deleted) })
		if got := w.debtor.valueOf("k"); got != "" {
			t.Errorf("reading floors: %t; the debtor acknowledges the delete, and shows k = %q", readsFloors, got)
		}
	}
}

// A relay that trimmed against a debtor would drop the tombstone, and keep the deleted value.
func TestCreditorDoesNotTrimAgainstDebtor(t *testing.T) {
	t.Parallel()
	w := newDebtWorld(t, collecting)
	w.startRelaying(w.keeper)
	w.cut = nil
	w.announce()
	w.connectOnly(w.keeper, w.debtor)
	for range 5 {
		w.syncOnce(w.keeper, w.debtor)
	}
	if got := w.keeper.e.Stats().Trimmed; got > 0 {
		t.Errorf("the relay has trimmed %d updates, want none", got)
	}
}

// A debt ends once its creditor is no longer expected. The delete then stays unacknowledged.
func TestDebtIsWrittenOff(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*debtWorld){
		"retired": func(w *debtWorld) {
			if _, err := w.debtor.e.RetireUnreachable(w.now); err != nil {
				w.t.Fatal(err)
			}
		},
		"away for too long": func(w *debtWorld) { w.now = w.now.Add(engine.MaxAbsence) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newDebtWorld(t, collecting)
			w.crash(w.creditor)
			w.crash(w.keeper)
			w.run(5 * time.Minute)
			if !isInDebt(w.debtor) || w.debtor.e.IsWrittenOff(w.deleted) {
				t.Fatal("the debt has ended while its creditor may return")
			}

			end(w)
			w.until(time.Minute, "the debts end", func() bool { return !isInDebt(w.debtor) && !isInDebt(w.other) })
			if acknowledges(w.debtor, w.deleted) || !w.debtor.e.IsWrittenOff(w.deleted) {
				t.Errorf("acknowledged: %t, written off: %t; want false, true",
					acknowledges(w.debtor, w.deleted), w.debtor.e.IsWrittenOff(w.deleted))
			}
		})
	}
}

// An account that does not fit in a message is left out. That must not keep a minority dirty.
func TestMinorityNeedsNoAccount(t *testing.T) {
	t.Parallel()
	w := newCollectedWorld(t, 1, 5)
	a, b := w.nodes[0], w.nodes[1]
	w.intercept = withoutAccount(w)
	w.connectOnly(a, b)
	for _, other := range w.nodes[2:] {
		w.setPeerState(other, engine.PeerFailed, a, b)
	}
	a.e.RequireResync()
	b.e.RequireResync()
	w.until(time.Minute, "both are clean", func() bool { return a.e.Clean() && b.e.Clean() })
}

// An account is void if its node finds a damaged copy during the comparison. The other node would
// otherwise account for that update, and declare it dead.
func TestDamageVoidsAccount(t *testing.T) {
	t.Parallel()
	w := newManualWorld(t, 3)
	writer, server, fresh := w.nodes[0], w.nodes[1], w.nodes[2]
	w.mustWrite(writer, "s", "old", "")
	w.mustWrite(writer, "s", "k", "value")
	written := clock.Dot{Replica: writer.e.Self(), Version: writer.e.LastVersion()}
	w.connectOnly(server, writer)
	w.syncOnce(server, writer)
	w.forceCollection(server)
	server.e.RequireResync()

	w.connectOnly(fresh, server)
	w.intercept = func(m *message.Message, _ *delivery) bool { return m.Kind != message.Repair }
	w.resyncOnce(fresh, server)
	if !fresh.e.Lose(written) {
		t.Fatal("the new node has not fetched the update")
	}
	w.now = w.now.Add(time.Minute)
	w.tickUnheard(fresh)

	w.intercept = func(m *message.Message, _ *delivery) bool {
		if m.Kind == message.Repair && m.From == fresh.e.Self() {
			server.e.DiscardDamaged(written)
		}
		return true
	}
	w.resyncOnce(fresh, server)
	w.intercept = nil

	w.cut = nil
	w.converge(2 * time.Minute)
	w.wantEverywhere("k", "value")
}
