//go:build long || race

package virtual

import (
	"errors"
	"fmt"
	"maps"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A steppedMap is a Map that counts the engine's calls in each hold of the node's locks.
type steppedMap struct {
	model.Map[string]
	host model.Host

	calls, most int // guarded by the node's locks
	total       atomic.Int64
	// If onCall is set, it is started in its own goroutine at call number trigger.
	trigger int64
	onCall  func()
	running sync.WaitGroup
}

func (m *steppedMap) Bind(h model.Host) error { m.host = h; return m.Map.Bind(h) }

func (m *steppedMap) Apply(u *model.Update) model.Effect { m.count(); return m.Map.Apply(u) }

func (m *steppedMap) Expire(u *model.Update) { m.count(); m.Map.Expire(u) }

func (m *steppedMap) count() {
	m.calls++
	m.most = max(m.most, m.calls)
	if m.total.Add(1) == m.trigger {
		m.running.Go(m.onCall)
	}
}

// observe starts counting per hold, on the node that other is attached to. Each hold also lets other
// goroutines run, so that they line up for the lock.
func (m *steppedMap) observe(other *steppedMap) {
	other.host.(interface{ ObserveLocks(_, _, _ func(bool)) }).ObserveLocks(func(bool) { m.calls = 0; runtime.Gosched() }, nil, nil)
}

// setMany writes the keys 0 to n-1 in one call, to expire together unless ttl is 0. Each group of ten
// is an atomic write.
func (m *steppedMap) setMany(t *testing.T, n int, ttl time.Duration) {
	t.Helper()
	var expires clock.Timestamp
	if ttl > 0 {
		expires = clock.TimestampOf(time.Now().Add(ttl))
	}
	fixture.Must(t, m.host.Write(t.Context(), true, func(tx *model.Tx) error {
		for i := range n {
			tx.Put(model.Draft{Key: fmt.Append(nil, i), Value: []byte("v"), Expires: expires, Joined: i%10 > 0})
		}
		return nil
	}))
}

func noThrottle(c *gossip.Config) { c.Flow = gossip.FlowOff }

// Calls that are made during Attach have the same results as after it, and no hold applies many updates.
func TestCallsDuringAttach(t *testing.T) {
	const many = 5000
	for name, call := range map[string]func(*testing.T, *fixture.Node, *steppedMap) (keys int){
		"Len": func(t *testing.T, _ *fixture.Node, m *steppedMap) int {
			if got := m.Len(); got != many {
				t.Errorf("Len = %d, want %d", got, many)
			}
			return many
		},
		"From": func(t *testing.T, _ *fixture.Node, m *steppedMap) int {
			if got := len(maps.Collect(m.From("", ""))); got != many {
				t.Errorf("From yields %d keys, want %d", got, many)
			}
			return many
		},
		"Model": func(t *testing.T, n *fixture.Node, m *steppedMap) int {
			if n.Model("big") != nil && m.total.Load() < many {
				t.Error("Model returns a model that is incomplete")
			}
			return many
		},
		"Create": func(t *testing.T, _ *fixture.Node, m *steppedMap) int {
			if err := m.Create(t.Context(), fmt.Sprint(many-1), "new"); !errors.Is(err, model.ErrExists) {
				t.Errorf("Create of the last key = %v, want ErrExists", err)
			}
			return many
		},
		"Attach": func(t *testing.T, n *fixture.Node, _ *steppedMap) int {
			if err := n.Attach("big", new(model.Map[string])); !errors.Is(err, gossip.ErrAttached) {
				t.Errorf("second Attach = %v, want ErrAttached", err)
			}
			return many
		},
		"Detach": func(t *testing.T, n *fixture.Node, _ *steppedMap) int {
			if err := n.Detach("big"); err != nil {
				t.Errorf("Detach = %v, want nil", err)
			}
			return 0
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				n, old := fixture.StartAlone(t, "a", noThrottle), new(steppedMap)
				fixture.Must(t, n.Attach("big", old))
				old.setMany(t, many, 0)
				fixture.Must(t, n.Detach("big"))
				m, want := &steppedMap{trigger: 1}, 0
				m.onCall = func() { want = call(t, n, m) }
				m.observe(old)
				fixture.Must(t, n.Attach("big", m))
				if m.running.Wait(); m.Len() != want || m.most > 256 {
					t.Errorf("the map has %d keys after up to %d updates in one hold, want %d and at most 256", m.Len(), m.most, want)
				}
				fixture.CheckInvariants(t, n)
			})
		})
	}
}

// If the node is closed during Attach, the model ends up either complete or empty, and the store keeps
// the data.
func TestCloseDuringAttach(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const many = 5000
		dir := fixture.Dir(t.TempDir())
		n, old := fixture.StartAlone(t, "a", noThrottle, dir), new(steppedMap)
		fixture.Must(t, n.Attach("big", old))
		old.setMany(t, many, 0)
		fixture.Must(t, n.Detach("big"))
		m := &steppedMap{trigger: 300, onCall: func() { _ = n.Close() }}
		m.observe(old)
		err := n.Attach("big", m)
		m.running.Wait()
		if got := m.Len(); !(err == nil && got == many || errors.Is(err, gossip.ErrClosed) && got == 0) {
			t.Errorf("Attach = %v with %d keys, want nil and %d, or ErrClosed and 0", err, got, many)
		}
		var again model.Map[string]
		if err := fixture.StartAlone(t, "a", dir).Attach("big", &again); err != nil || again.Len() != many {
			t.Errorf("after a restart: Attach = %v with %d keys, want nil and %d", err, again.Len(), many)
		}
	})
}

// Many values expire at one time in short holds. Calls that are made meanwhile see none of them, and a watch
// sees each expire once, along with the rest of its write.
func TestCallsDuringMassExpiry(t *testing.T) {
	const many = 5000
	last := fmt.Sprint(many - 1)
	type nodes struct {
		*fixture.Node
		m, remote *steppedMap
	}
	for name, call := range map[string]func(*testing.T, nodes) (keys int){
		"Len": func(t *testing.T, n nodes) int {
			if got := n.m.Len(); got != 0 {
				t.Errorf("Len = %d, want 0", got)
			}
			return 0
		},
		"Create": func(t *testing.T, n nodes) int {
			if err := n.m.Create(t.Context(), last, "new"); err != nil {
				t.Errorf("Create of an expired key = %v, want nil", err)
			}
			return 1
		},
		"remote write": func(t *testing.T, n nodes) int {
			if err := n.remote.Set(t.Context(), last, "new"); err != nil {
				t.Error(err)
			}
			return 1
		},
		"Detach": func(t *testing.T, n nodes) int {
			if err := n.Detach("big"); err != nil {
				t.Error(err)
			}
			return 0
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net := memnet.New(memnet.Config{})
				n, peer := nodes{fixture.Start(t, net, "a", noThrottle), new(steppedMap), new(steppedMap)}, fixture.Start(t, net, "b", noThrottle)
				want := 0
				n.m.trigger, n.m.onCall = many+1, func() { want = call(t, n) }
				fixture.Must(t, errors.Join(n.Attach("big", n.m), peer.Attach("big", n.remote)))
				n.m.setMany(t, many, time.Minute)
				fixture.Eventually(t, time.Minute, "b has all keys", func() bool { return n.remote.Len() == many })
				n.m.observe(n.m)
				n.m.most = 0
				var mu sync.Mutex
				expired := map[string]int{}
				go func() {
					for c := range n.m.Watch(t.Context(), model.WatchConfig{}) {
						mu.Lock()
						if c.Deleted {
							expired[c.Key]++
						}
						if !c.More && len(expired)%10 != 0 && len(expired) != many-1 {
							t.Errorf("a batch ends after %d expiries, within a write", len(expired))
						}
						mu.Unlock()
					}
				}()
				time.Sleep(time.Minute + time.Second)
				synctest.Wait()
				n.m.running.Wait()
				if n.m.Len() != want || n.m.most > 2048 {
					t.Errorf("the map has %d keys after up to %d calls in one hold, want %d and at most 2048", n.m.Len(), n.m.most, want)
				}
				mu.Lock()
				defer mu.Unlock()
				for i := range many - want { // the watch may merge the expiry of the last key with its new value
					if times := expired[fmt.Sprint(i)]; times != 1 {
						t.Fatalf("the watch saw key %d expire %d times, want once", i, times)
					}
				}
				fixture.CheckInvariants(t, n.Node)
			})
		})
	}
}

// A node that is closed in the middle of a mass expiry shows none of the values.
func TestCloseDuringMassExpiry(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const many = 5000
		n := fixture.StartAlone(t, "a", noThrottle)
		m := &steppedMap{trigger: many + 1, onCall: func() { _ = n.Close() }}
		fixture.Must(t, n.Attach("big", m))
		m.setMany(t, many, time.Minute)
		m.observe(m)
		<-n.Done()
		if m.running.Wait(); m.Len() != 0 {
			t.Errorf("Len = %d, want 0", m.Len())
		}
	})
}
