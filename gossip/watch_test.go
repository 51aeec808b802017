package gossip

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var withState = model.WatchConfig{State: true}

// replay is a watch that keeps what it was shown, one change per token of gate;
// a nil gate is always open.
type replay struct {
	gate    chan struct{}
	moment  func(map[string]string) // called after each change without More
	ended   chan struct{}
	changes atomic.Int64

	mu    sync.Mutex
	shown map[string]string
	wrong []string
}

// follow starts a replay of m.
func follow(ctx context.Context, m *model.Map[string], cfg model.WatchConfig, gate chan struct{}, moment func(map[string]string)) *replay {
	r := &replay{gate: gate, moment: moment, ended: make(chan struct{}), shown: map[string]string{}}
	go func() {
		defer close(r.ended)
		for c := range m.Watch(ctx, cfg) {
			if r.gate != nil {
				<-r.gate
			}
			r.changes.Add(1)
			r.apply(c)
		}
	}()
	synctest.Wait() // it has begun
	return r
}

func (r *replay) apply(c model.MapChange[string]) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if old, ok := r.shown[c.Key]; ok != c.Existed || old != c.Old || c.Deleted && !ok {
		r.wrong = append(r.wrong, fmt.Sprintf("%+v, but the watch has shown %q, %v", c, old, ok))
	}
	if c.Deleted {
		delete(r.shown, c.Key)
	} else {
		r.shown[c.Key] = c.Value
	}
	if r.moment != nil && !c.More {
		r.moment(r.shown)
	}
}

// shows returns a condition: what the watch has shown adds up to the map.
func (r *replay) shows(t *testing.T, m *model.Map[string]) func() bool {
	return func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, w := range r.wrong {
			t.Error(w)
		}
		r.wrong = nil
		return maps.Equal(r.shown, maps.Collect(m.All()))
	}
}

func TestWatchEnds(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := startOn(t, memnet.New(memnet.Config{}), "a")
		set(t, &a.m, "k", "v")
		ctx, cancel := context.WithCancel(t.Context())
		canceled := follow(ctx, &a.m, withState, nil, nil)
		gate := make(chan struct{})
		closed := follow(context.Background(), &a.m, withState, gate, nil)
		for c := range a.m.Watch(context.Background(), withState) {
			if c.Key == "k" {
				break // and nothing is left of it
			}
		}
		if n := a.watches.count.Load(); n != 2 {
			t.Errorf("%d watches, want 2", n)
		}
		cancel()
		<-canceled.ended
		set(t, &a.m, "last", "v")
		if err := a.Close(); err != nil {
			t.Fatal(err)
		}
		close(gate)
		<-closed.ended
		if !closed.shows(t, &a.m)() || closed.shown["last"] != "v" {
			t.Errorf("the watch ended with %v", closed.shown)
		}
		if canceled.shown["last"] != "" {
			t.Error("a change was shown after its context was done")
		}
		late := follow(context.Background(), &a.m, withState, nil, nil)
		<-late.ended
		if !late.shows(t, &a.m)() {
			t.Errorf("on a closed node a watch shows %v", late.shown)
		}
		if n, p := a.watches.count.Load(), a.watches.pending.Load(); n != 0 || p != 0 || len(a.watches.spaces) != 0 {
			t.Errorf("%d watches and %d changes are left: %v", n, p, a.watches.spaces)
		}
	})
}

// Removals without an update in their place reach watches too.
func TestWatchRemoval(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := startOn(t, memnet.New(memnet.Config{}), "a")
		set(t, &a.m, "k", "v")
		r := follow(t.Context(), &a.m, withState, nil, nil)
		u := &model.Update{Space: "s", Key: []byte("k"), Value: []byte("v")}
		_ = a.do(func(time.Time) (engine.Output, error) {
			return engine.Output{Changed: []model.Change{{Old: u}}}, nil
		})
		synctest.Wait()
		if len(r.shown) != 0 {
			t.Errorf("shown: %v, want nothing", r.shown)
		}
	})
}
