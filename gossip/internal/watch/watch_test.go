package watch

import (
	"context"
	"maps"
	"testing"
	"testing/synctest"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/core"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/core/coretest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/store/record"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// newHub returns an engine whose map has the key "k", and the hub that serves its watches.
func newHub(t *testing.T) (*coretest.Engine, *Hub) {
	e := coretest.New(t, "a")
	h := NewHub(e.Core)
	e.OnOutput = func(out engine.Output, _ *record.Changes) { h.Notify(out.Changed) }
	e.Watch = func(ctx context.Context, w model.Watcher, yield func() bool) {
		h.Run(ctx, coretest.Space, nil, w, yield)
	}
	e.Set(t, "k", "v")
	return e, h
}

// A mirror rebuilds a map from a watch.
type mirror struct {
	values map[string]string
	ended  chan struct{}
}

// startMirror starts a mirror that handles no change until gate is closed. gate may be nil.
func startMirror(ctx context.Context, t *testing.T, e *coretest.Engine, gate <-chan struct{}) *mirror {
	m := &mirror{values: map[string]string{}, ended: make(chan struct{})}
	go func() {
		defer close(m.ended)
		for c := range e.Map.Watch(ctx, model.WatchConfig{State: true}) {
			if gate != nil {
				<-gate
			}
			if old, ok := m.values[c.Key]; ok != c.Existed || old != c.Old {
				t.Errorf("change %+v does not follow the value %q, %v", c, old, ok)
			}
			if m.values[c.Key] = c.Value; c.Deleted {
				delete(m.values, c.Key)
			}
		}
	}()
	synctest.Wait()
	return m
}

func (m *mirror) checkFinal(t *testing.T, name string, want map[string]string) {
	t.Helper()
	if <-m.ended; !maps.Equal(m.values, want) {
		t.Errorf("the %s watch ended with %v, want %v", name, m.values, want)
	}
}

func TestWatchEnds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		e, h := newHub(t)
		ctx, cancel := context.WithCancel(t.Context())
		gate := make(chan struct{})
		canceled, slow := startMirror(ctx, t, e, nil), startMirror(t.Context(), t, e, gate)
		for c := range e.Map.Watch(t.Context(), model.WatchConfig{State: true}) {
			if c.Key == "k" {
				break
			}
		}
		if active, _ := h.Stats(); active != 2 {
			t.Errorf("%d active watches, want 2", active)
		}
		cancel()
		<-canceled.ended
		e.Set(t, "last", "v")
		e.Core.Close(core.ErrClosed)
		close(gate)

		all := map[string]string{"k": "v", "last": "v"}
		canceled.checkFinal(t, "canceled", map[string]string{"k": "v"})
		slow.checkFinal(t, "slow", all)
		startMirror(t.Context(), t, e, nil).checkFinal(t, "late", all)
		if active, pending := h.Stats(); active != 0 || pending != 0 || len(h.spaces) != 0 {
			t.Errorf("%d watches, %d changes, and spaces %v are left, want none", active, pending, h.spaces)
		}
	})
}

// The removal of an update that nothing replaces reaches a watch, even just before the space is detached.
func TestWatchRemoval(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		e, h := newHub(t)
		m := startMirror(t.Context(), t, e, nil)
		u, _ := e.Core.Engine.Find(coretest.Space, []byte("k"))
		e.Core.LockOrder()
		h.Notify([]model.Change{{Old: u}})
		h.End(coretest.Space)
		e.Core.UnlockOrder()
		m.checkFinal(t, "detached", nil)
	})
}
