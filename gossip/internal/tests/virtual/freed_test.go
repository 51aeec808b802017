//go:build long || race

package virtual

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// trackedSize is the size of the values that a valueTracker follows.
const trackedSize = 4000

// A valueTracker finds out whether anything still refers to the large values that its model has received.
type valueTracker struct {
	model.Handle

	mu     sync.Mutex
	values []weak.Pointer[byte]
}

func (v *valueTracker) Apply(u *model.Update) model.Effect {
	if len(u.Value) >= trackedSize {
		v.mu.Lock()
		v.values = append(v.values, weak.Make(&u.Value[0]))
		v.mu.Unlock()
	}
	return v.Handle.Apply(u)
}

func (v *valueTracker) wantFreed(t *testing.T, node string) {
	t.Helper()
	v.mu.Lock()
	defer v.mu.Unlock()
	kept := 0
	for _, p := range v.values {
		if p.Value() != nil {
			kept++
		}
	}
	if kept > 0 || len(v.values) == 0 {
		t.Errorf("%s keeps %d of %d removed values in memory; want none of at least one", node, kept, len(v.values))
	}
}

// Nothing refers to a removed value once its tombstone is collected, even if nothing is written afterward. That
// holds for the writer, for a node that got the value over a link, and for both sides of a resync.
func TestRemovedValuesAreFreed(t *testing.T) {
	ctx, value := context.Background(), strings.Repeat("v", trackedSize)
	type keyFunc = func(key string) error
	for name, newModel := range map[string]func() (h model.Handle, add, remove keyFunc){
		"map": func() (model.Handle, keyFunc, keyFunc) {
			m := new(model.Map[string])
			return m, func(k string) error { return m.Set(ctx, k, value) }, func(k string) error { return m.Delete(ctx, k) }
		},
		"register": func() (model.Handle, keyFunc, keyFunc) {
			m := new(model.Register[string])
			return m, func(k string) error { return m.Set(ctx, k, value) }, func(k string) error { return m.Delete(ctx, k) }
		},
		"presence map": func() (model.Handle, keyFunc, keyFunc) {
			m := new(model.PresenceMap[string])
			return m, func(k string) error { return m.Set(ctx, k, value) }, func(k string) error { return m.Delete(ctx, k) }
		},
		"list": func() (model.Handle, keyFunc, keyFunc) {
			m := new(model.List[string])
			return m, func(k string) error { return m.Append(ctx, k, value) }, func(k string) error { return m.Delete(ctx, k) }
		},
		"log": func() (model.Handle, keyFunc, keyFunc) {
			m := new(model.Log[string])
			return m, func(string) error { return m.Append(ctx, value, value) }, func(string) error { return m.Truncate(ctx, 0) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const keys = 30
				c := gossiptest.Start(t, "writer", "linked")
				trackers := map[string]*valueTracker{}
				attach := func(node string) (add, remove keyFunc) {
					h, add, remove := newModel()
					trackers[node] = &valueTracker{Handle: h}
					fixture.Must(t, c.Node(node).Attach("data", trackers[node]))
					return add, remove
				}
				add, remove := attach("writer")
				attach("linked")
				fixture.Must(t, errors.Join(add("first"), remove("first"))) // after a collection, a new node resyncs
				for i := range keys {
					fixture.Must(t, add(fmt.Sprint(i)))
				}
				time.Sleep(2 * time.Minute)
				c.Join("late")
				attach("late")
				time.Sleep(time.Minute)
				for i := range keys {
					fixture.Must(t, remove(fmt.Sprint(i)))
				}
				time.Sleep(3 * time.Minute)
				runtime.GC()
				for node, tracker := range trackers {
					tracker.wantFreed(t, node)
				}
			})
		})
	}
}
