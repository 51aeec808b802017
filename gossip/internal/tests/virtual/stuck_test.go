//go:build long || race

package virtual

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// The tests in this file are not parallel, because a report has the stacks of the whole process.

const stuckMessage = "the node is stuck"

// A trap blocks the first goroutine that passes it after it is set.
type trap struct {
	isSet    atomic.Bool
	released chan struct{}
}

func newTrap() *trap { return &trap{released: make(chan struct{})} }

func (t *trap) pass() {
	if t.isSet.CompareAndSwap(true, false) {
		<-t.released
	}
}

// A trappedModel is a custom model with a trap in its methods.
type trappedModel struct {
	model.Map[string]
	host model.Host
	trap *trap
}

func (m *trappedModel) Bind(h model.Host) error {
	m.host = h
	return m.Map.Bind(h)
}

func (m *trappedModel) Apply(u *model.Update) model.Effect {
	m.trap.pass()
	return m.Map.Apply(u)
}

func (m *trappedModel) Find(key []byte) *model.Update {
	m.trap.pass()
	return m.Map.Find(key)
}

func (m *trappedModel) export() {
	defer m.host.RUnlock(m.host.RLock())
	m.trap.pass()
}

// A trappedWatcher has a trap in Note, which runs under the ordering lock alone.
type trappedWatcher struct{ trap *trap }

func (trappedWatcher) Start()              {}
func (w trappedWatcher) Note(model.Change) { w.trap.pass() }
func (trappedWatcher) Take() bool          { return false }
func (trappedWatcher) Len() int            { return 0 }

// A trappedValue has a trap in its codec.
type trappedValue struct{ trap *trap }

func (v trappedValue) MarshalBinary() ([]byte, error) {
	v.trap.pass()
	return []byte("v"), nil
}

func (*trappedValue) UnmarshalBinary([]byte) error { return nil }

// rareTicks keeps a node's timer from waiting for a mutex, which would stop the bubble's clock.
func rareTicks(c *gossip.Config) {
	c.Interval = 24 * time.Hour
	c.MinInterval = c.Interval
}

// wantStuck checks that exactly one stall is logged in 15 seconds, and blames the given function.
func wantStuck(t *testing.T, log *fixture.Log, function, reason string) {
	t.Helper()
	time.Sleep(10*time.Second - time.Millisecond)
	if lines := log.Lines(stuckMessage); len(lines) > 0 {
		t.Errorf("logged before 10 s: %q", lines)
	}

	time.Sleep(5 * time.Second)
	lines := log.Lines(stuckMessage)
	if len(lines) != 1 {
		t.Errorf("logged %d stalls in 15 s, want 1:\n%s", len(lines), log)
		return
	}
	head, stack, _ := strings.Cut(lines[0], " stack=")
	if !strings.Contains(head, function) || !strings.Contains(head, reason) || !strings.Contains(stack, "stuck_test.go:") {
		t.Errorf("got %s\nwant the function %q, the reason %q, and a stack in this file", lines[0], function, reason)
	}
}

// A function that does not return is reported, whichever lock it holds, although no tick is due.
func TestStuckFunctionIsReported(t *testing.T) {
	type scene struct {
		ctx    context.Context
		node   *fixture.Node
		custom *trappedModel
		values *model.Map[trappedValue]
		trap   *trap
	}
	for _, tt := range []struct {
		name     string
		function string
		call     func(s scene) error
	}{
		{"Update", "TestStuckFunctionIsReported.func", func(s scene) error {
			return s.node.Map.Update(s.ctx, "k", func(string, bool) string {
				s.trap.pass()
				return "v"
			})
		}},
		{"Edit", "TestStuckFunctionIsReported.func", func(s scene) error {
			return s.node.Map.Edit(s.ctx, func(*model.MapEdit[string]) error {
				s.trap.pass()
				return nil
			})
		}},
		{"codec", "trappedValue.MarshalBinary", func(s scene) error {
			return s.values.Update(s.ctx, "k", func(trappedValue, bool) trappedValue { return trappedValue{s.trap} })
		}},
		{"Apply", "(*trappedModel).Apply", func(s scene) error { return s.custom.Set(s.ctx, "k", "v") }},
		{"Find", "(*trappedModel).Find", func(s scene) error {
			_, err := s.node.Explain(s.ctx, "custom", "k", "a")
			return err
		}},
		{"Note", "trappedWatcher.Note", func(s scene) error {
			s.trap.isSet.Store(false)
			go s.custom.host.Watch(s.ctx, trappedWatcher{s.trap})(func() bool { return true })
			s.custom.trap = newTrap()
			time.Sleep(time.Millisecond)
			s.trap.isSet.Store(true)
			return s.custom.Set(s.ctx, "k", "v")
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				var log fixture.Log
				s := scene{ctx: t.Context(), trap: newTrap(), values: new(model.Map[trappedValue])}
				s.node = fixture.StartAlone(t, "a", log.Use, rareTicks)
				s.custom = &trappedModel{trap: s.trap}
				fixture.Must(t, s.node.Attach("custom", s.custom))
				fixture.Must(t, s.node.Attach("values", s.values))
				time.Sleep(time.Minute)
				synctest.Wait()

				s.trap.isSet.Store(true)
				result := make(chan error)
				go func() { result <- tt.call(s) }()
				wantStuck(t, &log, tt.function, "has not returned")

				close(s.trap.released)
				fixture.Must(t, <-result)
			})
		})
	}
}

// A custom model that keeps the read lock is reported once, on a node with default settings.
func TestStuckReaderIsReported(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var log fixture.Log
		n := fixture.StartAlone(t, "a", log.Use)
		m := &trappedModel{trap: newTrap()}
		fixture.Must(t, n.Attach("custom", m))
		time.Sleep(10 * time.Second)
		synctest.Wait()

		m.trap.isSet.Store(true)
		go m.export()
		wantStuck(t, &log, "(*trappedModel).export", "has not returned")

		time.Sleep(10 * time.Second)
		close(m.trap.released)
		n.Set(t, "k", "v")
		time.Sleep(time.Minute)
		if lines := log.Lines(stuckMessage); len(lines) != 1 {
			t.Errorf("logged %d stalls, want 1", len(lines))
		}
	})
}

func TestStuckCallbackIsReported(t *testing.T) {
	for name, option := range map[string]func(*trap, *gossip.Config){
		"MayWrite": func(trap *trap, c *gossip.Config) {
			rareTicks(c)
			c.MayWrite = func(string, string, time.Time) bool {
				trap.pass()
				return true
			}
		},
		"Sign": func(trap *trap, c *gossip.Config) {
			rareTicks(c)
			sign := c.Sign
			c.Sign = func(message []byte) []byte {
				trap.pass()
				return sign(message)
			}
		},
		"Verify": func(trap *trap, c *gossip.Config) {
			c.Verify = func(node string, message, signature []byte) error {
				trap.pass()
				return fixture.Verify(node, message, signature)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				var log fixture.Log
				trap := newTrap()
				net := memnet.New(memnet.Config{})
				a := fixture.Start(t, net, "a", log.Use, fixture.Signed, func(c *gossip.Config) { option(trap, c) })
				b := fixture.Start(t, net, "b", fixture.Signed, rareTicks)
				time.Sleep(2 * time.Minute)
				writer := a
				if name == "Verify" {
					writer = b
				}

				trap.isSet.Store(true)
				result := make(chan error, 1)
				go func() { result <- writer.Map.Set(t.Context(), "k", "v") }()
				wantStuck(t, &log, "TestStuckCallbackIsReported.func", "has not returned")

				close(trap.released)
				fixture.Must(t, <-result)
			})
		})
	}
}
