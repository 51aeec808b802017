//go:build long

package modeltest_test

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/modeltest"
)

// The following models satisfy the laws. The faulty models are derived from them.

// register is a last-writer-wins map that is not a handle.
type register struct {
	keys map[string]*model.Update
}

func newRegister() *register { return &register{keys: map[string]*model.Update{}} }

func later(a, b *model.Update) bool {
	return cmp.Or(cmp.Compare(a.Time, b.Time), a.Dot.Compare(b.Dot)) > 0
}

func (m *register) Apply(u *model.Update) model.Effect {
	old := m.keys[string(u.Key)]
	switch {
	case old == nil:
		m.keys[string(u.Key)] = u
		return model.Effect{}
	case old.Dot == u.Dot:
		return model.Effect{}
	case later(old, u):
		return model.Effect{Redundant: true}
	}
	m.keys[string(u.Key)] = u
	return model.Effect{Superseded: []*model.Update{old}}
}

func (m *register) Discard(u *model.Update) {
	if old := m.keys[string(u.Key)]; old != nil && old.Dot == u.Dot {
		delete(m.keys, string(u.Key))
	}
}

func (m *register) Supersedes(a, b *model.Update) bool {
	return bytes.Equal(a.Key, b.Key) && later(a, b)
}

func (m *register) retained(key string) *model.Update { return m.keys[key] }

func (m *register) contents() any {
	var b bytes.Buffer
	for _, key := range slices.Sorted(maps.Keys(m.keys)) {
		if u := m.keys[key]; !u.IsTombstone() {
			fmt.Fprintf(&b, "%s=%s ", key, u.Value)
		}
	}
	return b.String()
}

// keyedModel is implemented by the test models that have keys.
type keyedModel interface {
	model.Model
	retained(key string) *model.Update
	contents() any
}

// draftKey sets or deletes one of two keys.
func draftKey[M keyedModel](rng *rand.Rand, m M) []model.Draft {
	key := []string{"k", "l"}[rng.IntN(2)]
	if u := m.retained(key); u != nil && rng.IntN(3) == 0 {
		return []model.Draft{{Key: []byte(key), Kind: model.Tombstone}}
	}
	drafts := []model.Draft{{Key: []byte(key), Value: strconv.AppendInt(nil, rng.Int64N(100), 10)}}
	if rng.IntN(8) == 0 {
		drafts = append(drafts, model.Draft{Key: []byte("m"), Value: []byte("x")})
	}
	return drafts
}

func keyedConfig[M keyedModel](fresh func() M) modeltest.Config[M] {
	return modeltest.Config[M]{New: fresh, Drafts: draftKey[M], Value: func(m M) any { return m.contents() }}
}

// bag retains every update. Models that embed it can override its value.
type bag struct {
	all []*model.Update // in arrival order
}

func (m *bag) Apply(u *model.Update) model.Effect {
	if !slices.ContainsFunc(m.all, func(o *model.Update) bool { return o.Dot == u.Dot }) {
		m.all = append(m.all, u)
	}
	return model.Effect{}
}

func (m *bag) Discard(u *model.Update) {
	m.all = slices.DeleteFunc(m.all, func(o *model.Update) bool { return o.Dot == u.Dot })
}

func (*bag) Supersedes(a, b *model.Update) bool { return false }

func (m *bag) retained(key string) *model.Update {
	for _, u := range m.all {
		if string(u.Key) == key {
			return u
		}
	}
	return nil
}

func (m *bag) contents() any {
	var dots []string
	for _, u := range m.all {
		if !u.IsTombstone() {
			dots = append(dots, u.Dot.String())
		}
	}
	slices.Sort(dots)
	return dots
}

// total is a counter: each replica's newest update carries its sum so far.
type total struct {
	sums map[clock.Replica]*model.Update
}

func newTotal() *total { return &total{sums: map[clock.Replica]*model.Update{}} }

func (m *total) Apply(u *model.Update) model.Effect {
	old := m.sums[u.Replica]
	switch {
	case old == nil || old.Version == u.Version:
		m.sums[u.Replica] = u
		return model.Effect{}
	case old.Version > u.Version:
		return model.Effect{Redundant: true}
	}
	m.sums[u.Replica] = u
	return model.Effect{Superseded: []*model.Update{old}}
}

func (m *total) Discard(u *model.Update) { delete(m.sums, u.Replica) }

func (m *total) Supersedes(a, b *model.Update) bool {
	return a.Replica == b.Replica && a.Version > b.Version
}

func (m *total) sum() any {
	n := 0
	for _, u := range m.sums {
		n += int(u.Value[0])
	}
	return n
}

// multiValue is a register that keeps all concurrent writes to a key. Its context function computes
// the context of a write from the updates that it overwrites.
type multiValue struct {
	keys    map[string][]*model.Update
	seen    clock.Vector // covers every applied update, for all keys
	context func(m *multiValue, overwritten []*model.Update) clock.Vector
}

func (m *multiValue) Apply(u *model.Update) model.Effect {
	m.seen.Set(u.Replica, max(u.Version, m.seen.Version(u.Replica)))
	var effect model.Effect
	var kept []*model.Update
	for _, o := range m.keys[string(u.Key)] {
		switch {
		case o.Dot == u.Dot:
			return effect
		case m.Supersedes(o, u):
			return model.Effect{Redundant: true}
		case m.Supersedes(u, o):
			effect.Superseded = append(effect.Superseded, o)
		default:
			kept = append(kept, o)
		}
	}
	m.keys[string(u.Key)] = append(kept, u)
	return effect
}

func (m *multiValue) Discard(u *model.Update) {
	m.keys[string(u.Key)] = slices.DeleteFunc(m.keys[string(u.Key)], func(o *model.Update) bool { return o.Dot == u.Dot })
}

func (m *multiValue) Supersedes(a, b *model.Update) bool {
	return bytes.Equal(a.Key, b.Key) && a.Context.Covers(b.Dot)
}

func (m *multiValue) write(rng *rand.Rand) []model.Draft {
	key := []string{"k", "l"}[rng.IntN(2)]
	return []model.Draft{{Key: []byte(key), Value: []byte("v"), Context: m.context(m, m.keys[key])}}
}

func (m *multiValue) contents() any {
	shown := map[string][]string{}
	for key, us := range m.keys {
		for _, u := range us {
			shown[key] = append(shown[key], u.Dot.String())
		}
		slices.Sort(shown[key])
	}
	return shown
}

// perKey returns the correct context: the overwritten updates and their contexts.
func perKey(_ *multiValue, overwritten []*model.Update) clock.Vector {
	var v clock.Vector
	for _, u := range overwritten {
		v.Merge(u.Context)
		v.Merge(clock.NewVector([]clock.Entry{clock.Entry(u.Dot)}))
	}
	return v
}

func multiValueConfig(context func(*multiValue, []*model.Update) clock.Vector) modeltest.Config[*multiValue] {
	return modeltest.Config[*multiValue]{
		New:    func() *multiValue { return &multiValue{keys: map[string][]*model.Update{}, context: context} },
		Drafts: func(rng *rand.Rand, m *multiValue) []model.Draft { return m.write(rng) },
		Value:  func(m *multiValue) any { return m.contents() },
		Written: func(m *multiValue, updates []*model.Update) error {
			if n := len(m.keys[string(updates[0].Key)]); n != 1 {
				return fmt.Errorf("%d values after a write that has seen all, want 1", n)
			}
			return nil
		},
	}
}

// tree is a causal model: an update must not come before its parent.
type tree struct{ bag }

func (m *tree) Apply(u *model.Update) model.Effect {
	if i := slices.IndexFunc(m.all, func(o *model.Update) bool { return o.Dot.String() == string(u.Value) }); i < 0 && len(u.Value) > 0 {
		panic("no parent " + string(u.Value))
	}
	return m.bag.Apply(u)
}

func (m *tree) grow(rng *rand.Rand, deps bool) []model.Draft {
	if len(m.all) == 0 {
		return []model.Draft{{}}
	}
	parent := m.all[rng.IntN(len(m.all))].Dot
	d := model.Draft{Value: []byte(parent.String())}
	if deps {
		d.Deps = []clock.Dot{parent}
	}
	return []model.Draft{d}
}

func treeConfig(deps bool) modeltest.Config[*tree] {
	return modeltest.Config[*tree]{
		New:    func() *tree { return new(tree) },
		Drafts: func(rng *rand.Rand, m *tree) []model.Draft { return m.grow(rng, deps) },
		Value:  func(m *tree) any { return m.contents() },
	}
}

func counterConfig[M model.Model](fresh func() M, value func(M) any, sum func(M) int) modeltest.Config[M] {
	return modeltest.Config[M]{
		New:    fresh,
		Drafts: func(rng *rand.Rand, m M) []model.Draft { return []model.Draft{{Value: []byte{byte(sum(m))}}} },
		Value:  value,
	}
}

// next returns the sum for the next update. A draft does not know its replica, so the sums are too
// high, which does not matter to the laws.
func (m *total) next() int { return m.sum().(int) + 1 }

// lease assigns each key to the update that expires last, or to the newest in a tie. It also counts
// the assigned keys.
type lease struct {
	register
	expiredThrough clock.Timestamp
	assigned       int
}

func newLease() *lease { return &lease{register: *newRegister()} }

func (m *lease) isVisible(u *model.Update) bool {
	return !u.IsTombstone() && (u.Expires == 0 || u.Expires > m.expiredThrough)
}

func (m *lease) Expire(u *model.Update) {
	m.expiredThrough = u.Expires
	m.assigned--
}

func (m *lease) Discard(u *model.Update) {
	if m.isVisible(u) {
		m.assigned--
	}
	m.register.Discard(u)
}

func (m *lease) Apply(u *model.Update) model.Effect {
	var e model.Effect
	switch old := m.keys[string(u.Key)]; {
	case old != nil && m.Supersedes(old, u):
		return model.Effect{Redundant: true}
	case old != nil && old.Dot == u.Dot:
		return e
	case old != nil:
		m.Discard(old)
		e.Superseded = []*model.Update{old}
	}
	if m.isVisible(u) {
		m.assigned++
	}
	m.register.Apply(u)
	return e
}

func (m *lease) Supersedes(a, b *model.Update) bool {
	return bytes.Equal(a.Key, b.Key) && (a.Expires > b.Expires || a.Expires == b.Expires && later(a, b))
}

func (m *lease) contents() any {
	until := map[string]clock.Timestamp{}
	for key, u := range m.keys {
		if m.isVisible(u) {
			until[key] = u.Expires
		}
	}
	return []any{m.assigned, until}
}

// draftLease is like draftKey, but adds a random TTL, which may be 0.
func draftLease(rng *rand.Rand, m *lease) []model.Draft {
	drafts := draftKey(rng, m)
	for i := range drafts {
		drafts[i].TTL = time.Duration(rng.IntN(4)) * time.Millisecond
	}
	return drafts
}

// The default is low because the faulty models are all caught in fewer histories.
var cases = flag.Int("cases", 25, "histories for each correct model")

var firstSeed = flag.Uint64("seed", 0, "seed of the first of these histories")

func check[M model.Model](cfg modeltest.Config[M]) func(*testing.T) {
	cfg.Cases, cfg.Seed = *cases, *firstSeed
	return func(t *testing.T) {
		t.Parallel()
		modeltest.Check(t, cfg)
	}
}

func TestRightModelsPass(t *testing.T) {
	t.Parallel()
	right := keyedConfig(newLease)
	right.Drafts = draftLease
	for name, run := range map[string]func(*testing.T){
		"register": check(keyedConfig(newRegister)),
		"bag":      check(keyedConfig(func() *bag { return new(bag) })),
		"total":    check(counterConfig(newTotal, (*total).sum, (*total).next)),
		"values":   check(multiValueConfig(perKey)),
		"tree":     check(treeConfig(true)),
		"handle":   check(handleConfig(func(h model.Host, m *handle) error { return m.set(h, "x") })),
		"lease":    check(right),
	} {
		t.Run(name, run)
	}
}

// An update has its draft's expiry time on its writer and on every other replica.
func TestExpiryIsCarried(t *testing.T) {
	t.Parallel()
	written, received := map[clock.Timestamp]bool{}, map[clock.Timestamp]bool{} // sets of TTLs
	note := func(seen map[clock.Timestamp]bool, u *model.Update) {
		if u.Expires != 0 {
			seen[u.Expires-u.Time] = true
		}
	}
	cfg := keyedConfig(newLease)
	cfg.Drafts = draftLease
	cfg.Cases = 20
	cfg.Written = func(m *lease, updates []*model.Update) error {
		for _, u := range updates {
			note(written, u)
		}
		return nil
	}
	cfg.Value = func(m *lease) any {
		for _, u := range m.keys {
			note(received, u)
		}
		return m.contents()
	}
	modeltest.Check(t, cfg)
	if want := map[clock.Timestamp]bool{1 << 16: true, 2 << 16: true, 3 << 16: true}; !maps.Equal(written, want) || !maps.Equal(received, want) {
		t.Errorf("written %v, received %v, want %v", written, received, want)
	}
}
