//go:build long

package modeltest_test

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/modeltest"
)

// A hookedLease is a correct model, except that one of its methods also calls a hook.
type hookedLease struct {
	*lease
	host   model.Host
	method string
	hook   func(model.Host, *model.Update)
}

func (m *hookedLease) enter(method string, u *model.Update) {
	if method == m.method && m.host != nil {
		m.hook(m.host, u)
	}
}

func (m *hookedLease) Bind(h model.Host) error {
	m.host = h
	m.enter("Bind", nil)
	return nil
}

func (m *hookedLease) Type() string {
	m.enter("Type", nil)
	return "lease"
}

func (m *hookedLease) Find(key []byte) *model.Update {
	m.enter("Find", nil)
	return m.keys[string(key)]
}

func (m *hookedLease) Prepare(u *model.Update) { m.enter("Prepare", u) }

func (m *hookedLease) Apply(u *model.Update) model.Effect {
	m.enter("Apply", u)
	return m.lease.Apply(u)
}

func (m *hookedLease) Discard(u *model.Update) {
	m.enter("Discard", u)
	m.lease.Discard(u)
}

func (m *hookedLease) Expire(u *model.Update) {
	m.enter("Expire", u)
	m.lease.Expire(u)
}

func (m *hookedLease) Verify(u *model.Update) bool {
	m.enter("Verify", u)
	held := m.keys[string(u.Key)]
	return held != nil && held.Dot == u.Dot
}

func (m *hookedLease) Supersedes(a, b *model.Update) bool {
	m.enter("Supersedes", a)
	return m.lease.Supersedes(a, b)
}

func hookedConfig(method string, hook func(model.Host, *model.Update)) modeltest.Config[*hookedLease] {
	cfg := keyedConfig(func() *hookedLease { return &hookedLease{lease: newLease(), method: method, hook: hook} })
	cfg.Drafts = func(rng *rand.Rand, m *hookedLease) []model.Draft { return draftLease(rng, m.lease) }
	cfg.Cases = 20
	cfg.Writes = 3
	return cfg
}

func wantFailure(t *testing.T, err error, law modeltest.Law, text string) {
	t.Helper()
	f, ok := errors.AsType[*modeltest.Failure](err)
	if !ok || f.Law != law || !strings.Contains(f.Error(), text) {
		t.Errorf("got %v, want a failure of %s with %q", err, law, text)
	}
}

func TestLockingInCallbacksIsCaught(t *testing.T) {
	t.Parallel()
	lock := func(h model.Host, _ *model.Update) { h.RUnlock(h.RLock()) }
	for _, method := range []string{"Bind", "Type", "Find", "Prepare", "Apply", "Discard", "Expire", "Verify", "Supersedes"} {
		wantFailure(t, modeltest.Run(hookedConfig(method, lock)), modeltest.Locking, "RLock called inside "+method)
	}

	write := func(h model.Host, _ *model.Update) {
		h.Write(t.Context(), true, func(*model.Tx) error { return nil })
	}
	wantFailure(t, modeltest.Run(hookedConfig("Apply", write)), modeltest.Locking, "Write called inside Apply")
}

func TestShortInput(t *testing.T) {
	t.Parallel()
	sliceValue := func(_ model.Host, u *model.Update) {
		if !u.IsTombstone() {
			_ = u.Value[:1]
		}
	}
	sliceKey := func(_ model.Host, u *model.Update) { _ = u.Key[:1] }

	for _, method := range []string{"Prepare", "Apply", "Discard", "Expire", "Verify", "Supersedes"} {
		t.Run(method, func(t *testing.T) {
			for _, hook := range []func(model.Host, *model.Update){sliceValue, sliceKey} {
				cfg := hookedConfig(method, hook)
				modeltest.Check(t, cfg) // the check is off by default
				cfg.ShortInput = true
				wantFailure(t, modeltest.Run(cfg), modeltest.Totality, "truncated update")
			}
		})
	}
}
