package modeltest_test

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"slices"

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
