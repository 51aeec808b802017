//go:build long || race

package scenarios

import (
	"errors"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"weak"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// TestGetSharedUnderStress compares GetShared with Get on two nodes, while keys are overwritten, are
// deleted, and expire. Each write has a higher number than the ones before it.
func TestGetSharedUnderStress(t *testing.T) {
	ctx := t.Context()
	net := memnet.New(memnet.Config{})
	a := fixture.Start(t, net, "a")
	b := fixture.Start(t, net, "b")
	var local, remote model.Map[[]int]
	fixture.Must(t, errors.Join(a.Attach("m", &local), b.Attach("m", &remote)))

	var (
		stop    atomic.Bool
		readers sync.WaitGroup
		results sync.Map // has a weak pointer to each result of GetShared
	)
	defer readers.Wait()
	defer stop.Store(true)
	for _, m := range []*model.Map[[]int]{&local, &local, &local, &remote, &remote} {
		readers.Go(func() {
			for i := 0; !stop.Load() && !t.Failed(); i++ {
				key := []string{"x", "y"}[i%2]
				if v := readBetweenGets(t, m, key); v != nil {
					results.Store(weak.Make(&v[0]), true)
				}
				if i%50 == 0 {
					runtime.Gosched()
				}
			}
		})
	}

	number := 0
	next := func() []int {
		number++
		return []int{number, 0, 0, 0, 0} // too large to share an allocation
	}
	for range fixture.Size(100, 10_000) {
		fixture.Must(t, local.Set(ctx, "x", next()))
		fixture.Must(t, local.Delete(ctx, "y"))
		fixture.Must(t, local.Edit(ctx, func(e *model.MapEdit[[]int]) error {
			return errors.Join(e.SetTTL("y", next(), time.Millisecond), e.Set("x", next()))
		}))
		fixture.Must(t, b.Await(ctx, a.Token()))
		for _, m := range []*model.Map[[]int]{&local, &remote} {
			if v, ok := m.GetShared("x"); !ok || v[0] != number {
				t.Fatalf("after write %d, GetShared = %v, %v", number, v, ok)
			}
		}
	}

	// Once no key is left, every shared value must be garbage.
	fixture.Must(t, local.Edit(ctx, func(e *model.MapEdit[[]int]) error {
		e.Delete("x")
		return e.SetTTL("y", next(), time.Millisecond)
	}))
	fixture.Must(t, b.Await(ctx, a.Token()))
	testutil.Eventually(t, "the last value expires", func() bool { return local.Len()+remote.Len() == 0 })
	stop.Store(true)
	readers.Wait()
	runtime.GC()
	for p := range results.Range {
		if v := p.(weak.Pointer[int]).Value(); v != nil {
			t.Errorf("the value of write %d is still in memory", *v)
		}
	}
}

// readBetweenGets returns the result of GetShared, and checks it against a Get before and after.
func readBetweenGets(t *testing.T, m *model.Map[[]int], key string) []int {
	before, existed := m.Get(key)
	shared, ok := m.GetShared(key)
	after, exists := m.Get(key)

	isStale := ok && existed && shared[0] < before[0]
	isEarly := ok && exists && shared[0] > after[0]
	isLost := !ok && existed && exists && before[0] == after[0]
	if isStale || isEarly || isLost {
		t.Errorf("%s: Get, GetShared, and Get returned %v, %v, and %v", key, before, shared, after)
	}
	return shared
}
