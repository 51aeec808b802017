//go:build long

package modeltest_test

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/modeltest"
)

// Each of the following models has one defect.

// arrivalOrder lets the update that arrived last win.
type arrivalOrder struct{ bag }

func (m *arrivalOrder) contents() any {
	shown := map[string]string{}
	for _, u := range m.all {
		shown[string(u.Key)] = string(u.Value)
	}
	return shown
}

// ties behaves like the original JavaScript module: among equal timestamps, the last to arrive
// wins.
type ties struct{ register }

func (m *ties) Apply(u *model.Update) model.Effect {
	old := m.keys[string(u.Key)]
	switch {
	case old != nil && old.Dot == u.Dot:
		return model.Effect{}
	case old != nil && old.Time > u.Time:
		return model.Effect{Redundant: true}
	}
	m.keys[string(u.Key)] = u
	if old == nil {
		return model.Effect{}
	}
	return model.Effect{Superseded: []*model.Update{old}}
}

func (m *ties) Supersedes(a, b *model.Update) bool {
	return bytes.Equal(a.Key, b.Key) && a.Time > b.Time
}

// mutualTies is like ties, but its Supersedes agrees with its Apply.
type mutualTies struct{ ties }

func (m *mutualTies) Supersedes(a, b *model.Update) bool {
	return bytes.Equal(a.Key, b.Key) && a.Time >= b.Time && a.Dot != b.Dot
}

// sameNode breaks ties by the node's name, which two incarnations share.
type sameNode struct{ ties }

func (m *sameNode) Apply(u *model.Update) model.Effect {
	if old := m.keys[string(u.Key)]; old != nil && m.Supersedes(old, u) {
		return model.Effect{Redundant: true}
	}
	return m.ties.Apply(u)
}

func (m *sameNode) Supersedes(a, b *model.Update) bool {
	return bytes.Equal(a.Key, b.Key) && (a.Time > b.Time || a.Time == b.Time && a.Replica.Node > b.Replica.Node)
}

// silentTies retains every update and reads the newest for each key. Among equal timestamps, the
// last to arrive wins.
type silentTies struct{ bag }

func (m *silentTies) contents() any {
	newest := map[string]*model.Update{}
	for _, u := range m.all {
		if old := newest[string(u.Key)]; old == nil || u.Time >= old.Time {
			newest[string(u.Key)] = u
		}
	}
	shown := map[string]string{}
	for key, u := range newest {
		shown[key] = u.Dot.String()
	}
	return shown
}

// forgetsDeletes drops a tombstone without reporting that.
type forgetsDeletes struct{ register }

func (m *forgetsDeletes) Apply(u *model.Update) model.Effect {
	effect := m.register.Apply(u)
	if u.IsTombstone() {
		delete(m.keys, string(u.Key))
	}
	return effect
}

// redundantDeletes drops a tombstone and reports it as redundant.
type redundantDeletes struct{ forgetsDeletes }

func (m *redundantDeletes) Apply(u *model.Update) model.Effect {
	m.forgetsDeletes.Apply(u)
	return model.Effect{Redundant: u.IsTombstone()}
}

// hidingDeletes lets a tombstone hide updates instead of superseding them.
type hidingDeletes struct{ bag }

func (m *hidingDeletes) contents() any {
	shown := map[string]bool{}
	for _, u := range m.all {
		shown[string(u.Key)] = true
	}
	for _, u := range m.all {
		if u.IsTombstone() {
			delete(shown, string(u.Key))
		}
	}
	return shown
}

// applyHook calls a function that can corrupt the update or effect in Apply.
type applyHook struct {
	register
	hook func(u, old *model.Update, e *model.Effect)
}

func (m *applyHook) Apply(u *model.Update) model.Effect {
	old := m.keys[string(u.Key)]
	effect := m.register.Apply(u)
	m.hook(u, old, &effect)
	return effect
}

func withApplyHook(hook func(u, old *model.Update, e *model.Effect)) func() error {
	return run(keyedConfig(func() *applyHook { return &applyHook{*newRegister(), hook} }))
}

func newer(a, b *model.Update) bool { return bytes.Equal(a.Key, b.Key) && later(a, b) }

// customOrder has a configurable Supersedes, and an Apply that agrees with it.
type customOrder struct {
	bag
	supersedes func(m *customOrder, a, b *model.Update) bool
}

func (m *customOrder) Apply(u *model.Update) model.Effect {
	var effect model.Effect
	for _, o := range m.all {
		switch {
		case o.Dot == u.Dot:
			return model.Effect{}
		case m.Supersedes(o, u):
			return model.Effect{Redundant: true}
		case m.Supersedes(u, o):
			effect.Superseded = append(effect.Superseded, o)
		}
	}
	for _, o := range effect.Superseded {
		m.Discard(o)
	}
	m.all = append(m.all, u)
	return effect
}

func (m *customOrder) Supersedes(a, b *model.Update) bool { return m.supersedes(m, a, b) }

func withSupersedes(supersedes func(m *customOrder, a, b *model.Update) bool) func() error {
	return run(keyedConfig(func() *customOrder { return &customOrder{supersedes: supersedes} }))
}

// customDiscard has a configurable Discard.
type customDiscard struct {
	register
	remove func(m *register, u *model.Update)
}

func (m *customDiscard) Discard(u *model.Update) { m.remove(&m.register, u) }

func withDiscard(remove func(m *register, u *model.Update)) func() error {
	return run(keyedConfig(func() *customDiscard { return &customDiscard{*newRegister(), remove} }))
}

// remembersDiscards rejects updates that are older than a discarded one.
type remembersDiscards struct {
	register
	gone map[string]clock.Timestamp
}

func (m *remembersDiscards) Apply(u *model.Update) model.Effect {
	if u.Time < m.gone[string(u.Key)] {
		return model.Effect{Redundant: true}
	}
	return m.register.Apply(u)
}

func (m *remembersDiscards) Discard(u *model.Update) {
	m.gone[string(u.Key)] = u.Time
	m.register.Discard(u)
}

// countsCalls counts every call to Apply, including duplicates.
type countsCalls struct {
	bag
	n int
}

func (m *countsCalls) Apply(u *model.Update) model.Effect { m.n++; return m.bag.Apply(u) }
func (m *countsCalls) Discard(u *model.Update)            { m.n--; m.bag.Discard(u) }
func (m *countsCalls) contents() any                      { return m.n }

// alwaysVerifies accepts every update, and neverVerifies accepts none.
type (
	alwaysVerifies struct{ register }
	neverVerifies  struct{ register }
)

func (*alwaysVerifies) Verify(*model.Update) bool { return true }
func (*neverVerifies) Verify(*model.Update) bool  { return false }

// countsOwnWrites also counts its local writes directly.
type countsOwnWrites struct {
	bag
	n int
}

// supersededIncrements sums increments, but lets a replica's next increment supersede the previous
// one.
type supersededIncrements struct {
	total
	n int
}

func (m *supersededIncrements) Apply(u *model.Update) model.Effect {
	if old := m.sums[u.Replica]; old == nil || old.Version < u.Version {
		m.n++
	}
	return m.total.Apply(u)
}

func (m *supersededIncrements) Discard(u *model.Update) {
	m.n--
	m.total.Discard(u)
}

// needsCausalHistory uses arrival order until it has every update that any writer had seen.
type needsCausalHistory struct{ bag }

func (m *needsCausalHistory) write() []model.Draft {
	var seen clock.Vector
	for _, u := range m.all {
		seen.Set(u.Replica, max(seen.Version(u.Replica), u.Version))
	}
	return []model.Draft{{Context: seen}}
}

func (m *needsCausalHistory) contents() any {
	var have, need clock.Vector
	dots := []string{}
	for _, u := range m.all {
		have.Set(u.Replica, max(have.Version(u.Replica), u.Version))
		need.Merge(u.Context)
		dots = append(dots, u.Dot.String())
	}
	if o := have.Compare(need); o == clock.After || o == clock.Equal {
		slices.Sort(dots)
	}
	return dots
}

// handle makes register a model.Handle, so that tests can misuse its host.
type handle struct {
	register
	host model.Host
}

func (m *handle) Bind(h model.Host) error { m.host = h; return nil }

func (m *handle) set(h model.Host, value string) error {
	return h.Write(context.Background(), true, func(tx *model.Tx) error {
		tx.Put(model.Draft{Key: []byte("k"), Value: []byte(value)})
		return nil
	})
}

func handleConfig(write func(h model.Host, m *handle) error) modeltest.Config[*handle] {
	return modeltest.Config[*handle]{
		New:   func() *handle { return &handle{register: *newRegister()} },
		Write: func(_ *rand.Rand, m *handle) error { return write(m.host, m) },
		Value: func(m *handle) any {
			defer m.host.RUnlock(m.host.RLock())
			return m.contents()
		},
	}
}

func withWrite(write func(h model.Host, m *handle) error) func() error {
	return run(handleConfig(write))
}

func run[M model.Model](cfg modeltest.Config[M]) func() error {
	return func() error { return modeltest.Run(cfg) }
}

var errAny = errors.New("any")

// customExpire is a lease with a configurable Expire.
type customExpire struct {
	lease
	expire func(*lease, *model.Update)
}

func (m *customExpire) Expire(u *model.Update) { m.expire(&m.lease, u) }

func withExpire(expire func(*lease, *model.Update)) func() error {
	return run(modeltest.Config[*customExpire]{
		New:    func() *customExpire { return &customExpire{*newLease(), expire} },
		Drafts: func(rng *rand.Rand, m *customExpire) []model.Draft { return draftLease(rng, &m.lease) },
		Value:  func(m *customExpire) any { return m.lease.contents() },
	})
}

// wallClockExpiry hides updates according to the reader's clock.
type wallClockExpiry struct {
	register
	now func() clock.Timestamp
}

func (m *wallClockExpiry) contents() any {
	shown := map[string]string{}
	for key, u := range m.keys {
		if u.Time+3<<16 > m.now() {
			shown[key] = string(u.Value)
		}
	}
	return shown
}

// wallClockExpiryConfig uses a clock that advances on every read.
func wallClockExpiryConfig() modeltest.Config[*wallClockExpiry] {
	var now clock.Timestamp
	tick := func() clock.Timestamp { now += 1 << 14; return now % (9 << 16) }
	cfg := keyedConfig(func() *wallClockExpiry { return &wallClockExpiry{*newRegister(), tick} })
	cfg.Drafts = func(rng *rand.Rand, _ *wallClockExpiry) []model.Draft {
		return []model.Draft{{Key: []byte("k"), Value: []byte{'a' + byte(rng.IntN(26))}}}
	}
	return cfg
}

// These include the common mistakes listed in gossip/docs/custom-models.md, and each breaks the
// law named there.
func TestWrongModelsAreCaught(t *testing.T) {
	t.Parallel()
	built, applied := 0, 0
	for _, tt := range []struct {
		name string
		law  modeltest.Law
		run  func() error
	}{
		{"arrival order wins", modeltest.Convergence, run(keyedConfig(func() *arrivalOrder { return new(arrivalOrder) }))},
		{"arrival order breaks ties", modeltest.Convergence, run(keyedConfig(func() *silentTies { return new(silentTies) }))},
		{"equal timestamps without a tie-break", modeltest.Supersession, run(keyedConfig(func() *ties { return &ties{*newRegister()} }))},
		{"equal timestamps supersede each other", modeltest.StrictOrder, run(keyedConfig(func() *mutualTies { return &mutualTies{ties{*newRegister()}} }))},
		{"ties broken by node name", modeltest.Supersession, run(keyedConfig(func() *sameNode { return &sameNode{ties{*newRegister()}} }))},

		{"delete is silently dropped", modeltest.Supersession, run(keyedConfig(func() *forgetsDeletes { return &forgetsDeletes{*newRegister()} }))},
		{"delete that is not retained", modeltest.Supersession, run(keyedConfig(func() *redundantDeletes { return &redundantDeletes{forgetsDeletes{*newRegister()}} }))},
		{"delete hides instead of superseding", modeltest.Removal, run(keyedConfig(func() *hidingDeletes { return new(hidingDeletes) }))},

		{"Apply writes into its update", modeltest.Immutability, withApplyHook(func(u, _ *model.Update, _ *model.Effect) { u.Value = append(u.Value, '!') })},
		{"Apply modifies a key in place", modeltest.Immutability, withApplyHook(func(u, _ *model.Update, _ *model.Effect) { u.Key[0] = 'K' })},
		{"Apply modifies a superseded update", modeltest.Immutability, withApplyHook(func(_, old *model.Update, _ *model.Effect) {
			if old != nil {
				old.Time = 0
			}
		})},
		{"Supersedes writes into an update", modeltest.Immutability, withSupersedes(func(m *customOrder, a, b *model.Update) bool {
			a.Kind |= 1
			return newer(a, b)
		})},
		{"Value writes into an update", modeltest.Immutability, run(func() modeltest.Config[*register] {
			cfg := keyedConfig(newRegister)
			cfg.Value = func(m *register) any {
				for _, u := range m.keys {
					u.Expires = 1
				}
				return nil
			}
			return cfg
		}())},

		{"Superseded reports too little", modeltest.Supersession, withApplyHook(func(_, _ *model.Update, e *model.Effect) { e.Superseded = nil })},
		{"Superseded reports the update itself", modeltest.Supersession, withApplyHook(func(u, _ *model.Update, e *model.Effect) {
			if !e.Redundant {
				e.Superseded = []*model.Update{u}
			}
		})},
		{"Superseded reports twice", modeltest.Supersession, withApplyHook(func(_, _ *model.Update, e *model.Effect) { e.Superseded = append(e.Superseded, e.Superseded...) })},
		{"Superseded reports nil", modeltest.Supersession, withApplyHook(func(_, _ *model.Update, e *model.Effect) { e.Superseded = []*model.Update{nil} })},
		{"Superseded reports an unknown update", modeltest.Supersession, withApplyHook(func(_, _ *model.Update, e *model.Effect) { e.Superseded = []*model.Update{{}} })},
		{"everything is Redundant", modeltest.Supersession, withApplyHook(func(_, _ *model.Update, e *model.Effect) { *e = model.Effect{Redundant: true} })},
		{"nothing is Redundant", modeltest.Supersession, withApplyHook(func(_, _ *model.Update, e *model.Effect) { e.Redundant = false })},
		{"increments supersede", modeltest.Supersession, run(counterConfig(func() *supersededIncrements { return &supersededIncrements{total: *newTotal()} },
			func(m *supersededIncrements) any { return m.n }, func(m *supersededIncrements) int { return 1 }))},

		{"not transitive: a bounded distance", modeltest.StrictOrder, withSupersedes(func(m *customOrder, a, b *model.Update) bool {
			return newer(a, b) && a.Time-b.Time <= 1<<16
		})},
		{"not transitive: overwritten dots only", modeltest.StrictOrder, run(multiValueConfig(func(_ *multiValue, overwritten []*model.Update) clock.Vector {
			var v clock.Vector
			for _, u := range overwritten {
				v.Merge(clock.NewVector([]clock.Entry{clock.Entry(u.Dot)}))
			}
			return v
		}))},
		{"the engine's vector as a context", modeltest.StrictOrder, run(multiValueConfig(func(m *multiValue, _ []*model.Update) clock.Vector { return m.seen.Clone() }))},
		{"Supersedes itself", modeltest.StrictOrder, withSupersedes(func(m *customOrder, a, b *model.Update) bool { return a.Dot == b.Dot || newer(a, b) })},
		{"Supersedes by pointer", modeltest.StrictOrder, withSupersedes(func(m *customOrder, a, b *model.Update) bool { return a != b && (a.Dot == b.Dot || newer(a, b)) })},
		{"Supersedes depends on the state", modeltest.StrictOrder, withSupersedes(func(m *customOrder, a, b *model.Update) bool { return len(m.all) < 2 && newer(a, b) })},

		{"duplicates count", modeltest.Idempotence, run(keyedConfig(func() *countsCalls { return new(countsCalls) }))},
		{"duplicates are Redundant", modeltest.Idempotence, withApplyHook(func(u, old *model.Update, e *model.Effect) {
			e.Redundant = e.Redundant || old != nil && old.Dot == u.Dot
		})},

		{"Discard does nothing", modeltest.Removal, withDiscard(func(*register, *model.Update) {})},
		{"Discard removes other updates", modeltest.Removal, withDiscard(func(m *register, u *model.Update) { clear(m.keys) })},
		{"Discard affects later updates", modeltest.Removal, run(keyedConfig(func() *remembersDiscards { return &remembersDiscards{*newRegister(), map[string]clock.Timestamp{}} }))},

		{"expired updates stay visible", modeltest.Expiry, withExpire(func(m *lease, u *model.Update) {})},
		{"Expire drops the update", modeltest.Supersession, withExpire(func(m *lease, u *model.Update) { m.Expire(u); delete(m.keys, string(u.Key)) })},
		{"Expire leaves a stale count", modeltest.Expiry, withExpire(func(m *lease, u *model.Update) { m.expiredThrough = u.Expires })},

		{"a truncated set in order of arrival", modeltest.Truncation, run(modeltest.Config[*needsCausalHistory]{
			New:    func() *needsCausalHistory { return new(needsCausalHistory) },
			Drafts: func(_ *rand.Rand, m *needsCausalHistory) []model.Draft { return m.write() },
			Value:  func(m *needsCausalHistory) any { return m.contents() },
		})},

		{"Verify accepts everything", modeltest.Verification, run(keyedConfig(func() *alwaysVerifies { return &alwaysVerifies{*newRegister()} }))},
		{"Verify accepts nothing", modeltest.Verification, run(keyedConfig(func() *neverVerifies { return &neverVerifies{*newRegister()} }))},

		{"Value reads a clock", modeltest.Determinism, run(func() modeltest.Config[*register] {
			cfg := keyedConfig(newRegister)
			cfg.Value = func(*register) any { return time.Now() }
			return cfg
		}())},
		{"Value depends on the order of a map", modeltest.Determinism, run(func() modeltest.Config[*register] {
			cfg := keyedConfig(newRegister)
			cfg.Value = func(m *register) any {
				for key := range m.keys {
					return key
				}
				return nil
			}
			return cfg
		}())},
		{"expiry depends on the reader's clock", modeltest.Determinism, run(wallClockExpiryConfig())},
		{"each model starts in a different state", modeltest.Determinism, run(func() modeltest.Config[*countsCalls] {
			cfg := keyedConfig(func() *countsCalls { built++; return &countsCalls{n: built} })
			return cfg
		}())},
		{"an intermittent failure", modeltest.Determinism, withApplyHook(func(_, _ *model.Update, e *model.Effect) {
			if applied++; applied%331 == 0 {
				e.Redundant = !e.Redundant
			}
		})},

		{"a write counts twice at its writer", modeltest.Convergence, run(modeltest.Config[*countsOwnWrites]{
			New:    func() *countsOwnWrites { return new(countsOwnWrites) },
			Drafts: func(_ *rand.Rand, m *countsOwnWrites) []model.Draft { m.n++; return []model.Draft{{}} },
			Value:  func(m *countsOwnWrites) any { return m.n + len(m.all) },
		})},
		{"a write that fails", modeltest.Writing, withWrite(func(model.Host, *handle) error { return errAny })},
		{"a write function that fails", modeltest.Writing, withWrite(func(h model.Host, _ *handle) error {
			return h.Write(context.Background(), true, func(*model.Tx) error { return errAny })
		})},
		{"a write with a context that is done", modeltest.Writing, withWrite(func(h model.Host, _ *handle) error {
			ctx, cancel := context.WithCancel(context.Background())
			cancel()
			return h.Write(ctx, true, func(*model.Tx) error { return nil })
		})},
		{"a write that Written rejects", modeltest.Writing, run(func() modeltest.Config[*register] {
			cfg := keyedConfig(newRegister)
			cfg.Written = func(*register, []*model.Update) error { return errAny }
			return cfg
		}())},
		{"a draft with an unknown dependency", modeltest.Writing, run(modeltest.Config[*bag]{
			New: func() *bag { return new(bag) },
			Drafts: func(*rand.Rand, *bag) []model.Draft {
				return []model.Draft{{Deps: []clock.Dot{{Replica: clock.Replica{Node: "a", Epoch: 1}, Version: 9}}}}
			},
			Value: func(*bag) any { return nil },
		})},
		{"a handle that cannot be bound", modeltest.Writing, run(func() modeltest.Config[*model.Map[int]] {
			var one model.Map[int]
			return modeltest.Config[*model.Map[int]]{
				New:   func() *model.Map[int] { return &one },
				Write: func(*rand.Rand, *model.Map[int]) error { return nil },
				Value: func(*model.Map[int]) any { return nil },
			}
		}())},

		{"RLock twice", modeltest.Locking, withWrite(func(h model.Host, m *handle) error {
			h.RLock()
			reader := h.RLock()
			m.contents()
			h.RUnlock(reader)
			return nil
		})},
		{"RLock without RUnlock", modeltest.Locking, withWrite(func(h model.Host, _ *handle) error { h.RLock(); return nil })},
		{"RUnlock alone", modeltest.Locking, withWrite(func(h model.Host, _ *handle) error { h.RUnlock(0); return nil })},
		{"RUnlock with the wrong token", modeltest.Locking, withWrite(func(h model.Host, _ *handle) error { h.RUnlock(h.RLock() + 1); return nil })},
		{"RLock in a write", modeltest.Locking, withWrite(func(h model.Host, _ *handle) error {
			return h.Write(context.Background(), true, func(*model.Tx) error { defer h.RUnlock(h.RLock()); return nil })
		})},
		{"a write in a write", modeltest.Locking, withWrite(func(h model.Host, m *handle) error {
			return h.Write(context.Background(), true, func(*model.Tx) error { return m.set(h, "x") })
		})},
		{"a write under RLock", modeltest.Locking, withWrite(func(h model.Host, m *handle) error {
			defer h.RUnlock(h.RLock())
			return m.set(h, "x")
		})},
		{"a read that keeps the lock", modeltest.Locking, run(func() modeltest.Config[*handle] {
			cfg := handleConfig(func(h model.Host, m *handle) error { return m.set(h, "x") })
			cfg.Value = func(m *handle) any { m.host.RLock(); return nil }
			return cfg
		}())},
		{"a read that writes", modeltest.Locking, run(func() modeltest.Config[*handle] {
			cfg := handleConfig(func(h model.Host, m *handle) error { return m.set(h, "x") })
			cfg.Value = func(m *handle) any { return m.set(m.host, "y") }
			return cfg
		}())},

		{"an update before its parent", modeltest.Totality, run(treeConfig(false))},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			err := tt.run()
			var f *modeltest.Failure
			if !errors.As(err, &f) {
				t.Fatalf("got %v, want a violation of %s", err, tt.law)
			}
			if f.Law != tt.law {
				t.Errorf("got a violation of %s, want %s", f.Law, tt.law)
			}
			if len(f.History) > 7 && f.Law != modeltest.Determinism || f.Detail == "" || strings.Contains(f.Error(), "%!") {
				t.Errorf("report is too long, has no detail, or is misformatted:\n%v", f)
			}
			t.Log(f)
		})
	}
}
