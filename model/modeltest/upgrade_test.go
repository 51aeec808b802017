//go:build long

package modeltest_test

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/modeltest"
)

func fewCases[M model.Model](cfg modeltest.Config[M]) modeltest.Config[M] {
	cfg.Cases = 15
	cfg.Writes = 5
	return cfg
}

func TestUnchangedModelsCanBeUpgraded(t *testing.T) {
	t.Parallel()
	withContexts := fewCases(multiValueConfig(perKey))
	modeltest.CheckUpgrade(t, withContexts, withContexts)
	withDeps := fewCases(treeConfig(true))
	modeltest.CheckUpgrade(t, withDeps, withDeps)
}

// oneKind writes one kind of update, and reports the other kinds as redundant.
type oneKind struct {
	*register
	kind model.Kind
}

func (m oneKind) Apply(u *model.Update) model.Effect {
	if u.Kind != m.kind {
		return model.Effect{Redundant: true}
	}
	return m.register.Apply(u)
}

// renamed has a different type name from hookedLease.
type renamed struct{ *register }

func (renamed) Type() string { return "renamed" }

func TestUnsafeUpgradesAreCaught(t *testing.T) {
	t.Parallel()
	latest := fewCases(keyedConfig(newRegister))
	all := fewCases(keyedConfig(func() *bag { return new(bag) }))
	wantFailure(t, modeltest.RunUpgrade(latest, all), modeltest.Compatibility, "only in the old version")
	wantFailure(t, modeltest.RunUpgrade(all, latest), modeltest.Compatibility, "only in the new version")

	picky := fewCases(keyedConfig(func() oneKind { return oneKind{newRegister(), 1} }))
	picky.Drafts = func(_ *rand.Rand, m oneKind) []model.Draft { return []model.Draft{{Kind: m.kind}} }
	wantFailure(t, modeltest.RunUpgrade(picky, latest), modeltest.Supersession, "while checking the old version")
	wantFailure(t, modeltest.RunUpgrade(latest, picky), modeltest.Supersession, "while checking the new version")

	otherType := fewCases(keyedConfig(func() renamed { return renamed{newRegister()} }))
	wantFailure(t, modeltest.RunUpgrade(hookedConfig("", nil), otherType), modeltest.Compatibility, "cannot share a space")
}

func TestInvalidUpgrade(t *testing.T) {
	t.Parallel()
	valid := fewCases(keyedConfig(newRegister))
	alone := valid
	alone.Replicas = 1
	for want, after := range map[string]modeltest.Config[*register]{
		"Config.New is missing (in the new version)": {},
		"Config.Replicas is 1":                       alone,
	} {
		if err := modeltest.RunUpgrade(valid, after); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
