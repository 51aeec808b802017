//go:build long

package engine_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Updates with one expiry time expire over several calls. Whatever happens in between, each is reported once,
// no atomic write is divided, and the model's count ends up right.
func TestSplitExpiry(t *testing.T) {
	t.Parallel()
	const many, perWrite = 3500, 7
	last := fmt.Sprint(many - 1)
	type scene struct {
		*testing.T
		w      *world
		e      *engine.Engine
		handle func(engine.Output)
		last   clock.Dot
	}
	push := func(s scene, space string) error {
		u := update(1, last)
		u.Space, u.Time = space, clock.TimestampOf(s.w.now)
		m := newMessage(message.Push, 1, batch(writer, u))
		m.HLC = u.Time
		out, err := s.e.Step(s.w.now, m)
		s.handle(out)
		return err
	}
	for name, tt := range map[string]struct {
		event  func(scene)
		keys   int  // the final number of keys in the map
		atOnce bool // the event has to expire the rest in one call
	}{
		"writes": {event: func(s scene) {
			if _, err := s.e.Write(s.w.now, "m", []model.Draft{draft(last, "new")}); !errors.Is(err, engine.ErrExpiring) {
				s.Errorf("Write to the space = %v, want ErrExpiring", err)
			}
			if _, err := s.e.Write(s.w.now, "s", []model.Draft{draft(last, "new")}); err != nil {
				s.Errorf("Write to another space = %v, want nil", err)
			}
		}},
		"message for the space": {keys: 1, event: func(s scene) {
			if err := push(s, "m"); !errors.Is(err, engine.ErrExpiring) {
				s.Errorf("Step = %v, want ErrExpiring", err)
			}
			for s.e.AnyExpiring() {
				s.handle(s.e.Expire(s.w.now))
			}
			if err := push(s, "m"); err != nil {
				s.Errorf("second Step = %v, want nil", err)
			}
		}},
		"message for another space": {event: func(s scene) {
			if err := push(s, "s"); err != nil || s.e.Vector().Version(writer) != 1 || !s.e.Expiring("m") {
				s.Errorf("Step = %v with vector %v, want the update applied during the expiry", err, s.e.Vector())
			}
		}},
		"collection": {event: func(s scene) {
			if more := s.e.CollectSome(clock.TimestampOf(s.w.now)); !more || s.e.Stats().Collected > 0 {
				s.Errorf("collected %d updates, more: %t; want all put off", s.e.Stats().Collected, more)
			}
		}},
		"clock steps back": {event: func(s scene) { s.w.now = startTime }},
		"damage": {atOnce: true, event: func(s scene) {
			s.e.Flip(s.last)
			s.handle(s.e.DiscardDamaged(s.last))
		}},
		"damage found while packing": {atOnce: true, event: func(s scene) { s.e.DropWhilePacking(s.last) }},
		"detach":                     {atOnce: true, event: func(s scene) { s.e.Detach("m") }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, 1, 1, engine.Config{})
			e, m := w.nodes[0].e, new(model.Map[string])
			if err := errors.Join(m.Bind(noHost{}), e.Attach("m", m)); err != nil {
				t.Fatal(err)
			}
			if _, err := e.Write(w.now, "m", drafts(many, func(i int) model.Draft {
				return model.Draft{Key: fmt.Append(nil, i), Value: []byte("v"), Expires: clock.TimestampOf(w.now.Add(time.Second)), Joined: i%perWrite > 0}
			})); err != nil {
				t.Fatal(err)
			}
			expired := map[clock.Version]bool{}
			handle := func(out engine.Output) {
				before := len(expired)
				for _, c := range out.Changed {
					if c.New == nil && expired[c.Old.Version] {
						t.Errorf("%v is reported twice", c.Old.Dot)
					} else if c.New == nil {
						expired[c.Old.Version] = true
					}
				}
				if n := len(expired) - before; n%perWrite != 0 || n > 1100 && !tt.atOnce {
					t.Errorf("one call expired %d updates, want whole writes, and at most 1100", n)
				}
				if err := e.Check(); err != nil {
					t.Error(err)
				}
			}
			w.now = w.now.Add(2 * time.Second)
			if handle(e.Expire(w.now)); !e.Expiring("m") || e.Expiring("s") {
				t.Fatalf("Expiring = %t, and %t for another space; want true and false", e.Expiring("m"), e.Expiring("s"))
			}
			tt.event(scene{t, w, e, handle, clock.Dot{Replica: e.Self(), Version: many}})
			for e.AnyExpiring() {
				handle(e.Expire(w.now))
			}
			if len(expired) != many || m.Len() != tt.keys {
				t.Errorf("%d updates expired and Len = %d, want %d and %d", len(expired), m.Len(), many, tt.keys)
			}
		})
	}
}
