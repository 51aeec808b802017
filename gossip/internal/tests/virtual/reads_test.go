//go:build long || race

package virtual

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A peekingMap reads each key just after its update is applied, as a concurrent Get could.
type peekingMap struct {
	model.Map[int]
	found atomic.Int64
}

func (*peekingMap) Type() string { return "peeking" }

func (m *peekingMap) Apply(u *model.Update) model.Effect {
	effect := m.Map.Apply(u)
	if _, ok := m.Get(string(u.Key)); ok && u.Expires != 0 {
		m.found.Add(1)
	}
	return effect
}

// expiringModels has a model of each type that supports TTLs.
type expiringModels struct {
	plain    model.Map[int]
	embedded peekingMap
	register model.Register[int]
	set      model.Set[int]
	counter  model.Counter
}

func attachExpiring(t *testing.T, c *gossiptest.Cluster, node string) *expiringModels {
	t.Helper()
	m, n := new(expiringModels), c.Node(node)
	fixture.Must(t, errors.Join(
		n.Attach("plain", &m.plain), n.Attach("embedded", &m.embedded), n.Attach("register", &m.register),
		n.Attach("set", &m.set), n.Attach("counter", &m.counter),
	))
	return m
}

// countChanges returns the number of changes that a watch has yielded so far.
func countChanges[C any](changes iter.Seq[C]) *atomic.Int64 {
	count := new(atomic.Int64)
	go func() {
		for range changes {
			count.Add(1)
		}
	}()
	return count
}

// Values that expire before they arrive are never visible, and still replace older values.
func TestValuesThatArriveExpired(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const keys, ttl = 700, 5 * time.Second // more than one call of the engine expires
		ctx := t.Context()
		c := gossiptest.Start(t, "a", "b", "c")
		writer, reader := attachExpiring(t, c, "a"), attachExpiring(t, c, "c")
		fixture.Must(t, errors.Join(writer.plain.Set(ctx, "0", -1), writer.register.Set(ctx, "0", -1)))
		c.Agree()

		var cfg model.WatchConfig
		changes := map[string]*atomic.Int64{
			"plain": countChanges(reader.plain.Watch(ctx, cfg)), "register": countChanges(reader.register.Watch(ctx, cfg)),
			"set": countChanges(reader.set.Watch(ctx, cfg)), "counter": countChanges(reader.counter.Watch(ctx, cfg)),
			"embedded": &reader.embedded.found,
		}
		synctest.Wait()
		c.Partition([]string{"c"})
		for i := range keys {
			key := fmt.Sprint(i)
			fixture.Must(t, errors.Join(
				writer.plain.SetTTL(ctx, key, i, ttl), writer.embedded.SetTTL(ctx, key, i, ttl), writer.register.SetTTL(ctx, key, i, ttl),
				writer.set.AddTTL(ctx, key, ttl, i), writer.counter.AddTTL(ctx, key, 1, ttl),
			))
			time.Sleep(time.Millisecond)
		}
		time.Sleep(2 * ttl)
		c.Heal()
		c.Agree()
		synctest.Wait()

		want := map[string]int64{"plain": 1, "register": 1} // the deletes of the older values
		for space, got := range changes {
			if got.Load() != want[space] {
				t.Errorf("%s: saw %d changes, want %d", space, got.Load(), want[space])
			}
		}
		if n := reader.plain.Len() + reader.embedded.Len() + reader.register.Len(); n != 0 {
			t.Errorf("%d keys are left, want 0", n)
		}
	})
}

// A watch reaches the end of its initial state although keys ascend faster than it reads, and then stays exact.
func TestSlowWatchOfAscendingKeys(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var m model.Map[int]
		fixture.Must(t, fixture.StartAlone(t, "a").Attach("jobs", &m))
		fixture.Must(t, m.Set(t.Context(), "last", 0))
		writing, stopWriting := context.WithCancel(t.Context())
		var writer sync.WaitGroup
		writer.Go(func() {
			for i := 0; m.SetTTL(writing, fmt.Sprintf("job/%09d", i), i, 5*time.Second) == nil; i++ {
				time.Sleep(10 * time.Millisecond)
			}
		})
		time.Sleep(10 * time.Second)

		mirror, ended := map[string]int{}, false
		watching, stopWatching := context.WithTimeout(t.Context(), 2*time.Minute)
		defer stopWatching()
		for c := range m.Watch(watching, model.WatchConfig{State: true, StateEnd: true}) {
			_, existed := mirror[c.Key]
			switch {
			case c.StateEnd:
				ended = true
				stopWriting()
			case c.Existed != existed:
				t.Errorf("%s: Existed = %v, want %v", c.Key, c.Existed, existed)
			case c.Deleted:
				delete(mirror, c.Key)
			default:
				mirror[c.Key] = c.Value
			}
			time.Sleep(20 * time.Millisecond)
		}
		stopWriting()
		writer.Wait()
		if want := maps.Collect(m.All()); !ended || !maps.Equal(mirror, want) {
			t.Errorf("StateEnd seen: %v; the watch has %d keys, want %d", ended, len(mirror), len(want))
		}
	})
}
