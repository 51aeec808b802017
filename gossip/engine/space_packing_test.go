package engine_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A keepingModel keeps every update that it has applied, as a concurrent reader may.
type keepingModel struct {
	model.Model
	applied []*model.Update
}

func (m *keepingModel) Apply(u *model.Update) model.Effect {
	m.applied = append(m.applied, u)
	return m.Model.Apply(u)
}

// The quota check of a full space applies each write as a trial. Later writes must not change that update.
func TestQuotaTrialIsNotLent(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{Packing: strictPacking{}})
	w.skipChecks = true // the world's oracle does not know the model
	e := w.nodes[0].e
	m := &keepingModel{Model: new(model.Map[string])}
	if err := e.Attach("full", newStrictModel(t, m)); err != nil {
		t.Fatal(err)
	}
	e.SetLimits("full", engine.Limits{MaxKeys: 1})
	want := []string{"a", "b", "c"}
	for _, key := range want {
		_, err := e.Write(w.now, "full", []model.Draft{draft(key, key)})
		if err != nil && !errors.Is(err, engine.ErrQuota) {
			t.Fatal(err)
		}
	}
	var got []string
	for _, u := range m.applied {
		got = append(got, string(u.Value))
	}
	if !slices.Equal(got, want) {
		t.Errorf("the applied updates now have the values %q, want %q", got, want)
	}
}
