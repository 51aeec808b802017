//go:build long

package network

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Every kind of write that exceeds Config.MaxUpdate fails with an error that names the limit. It
// has no effect, and allocates little more than its own size.
func TestWritesPastMaxUpdate(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	testutil.Subprocess(t, testWritesPastMaxUpdate)
}

func testWritesPastMaxUpdate(t *testing.T) {
	a := fixture.StartAlone(t, "a")
	var (
		counter  model.Counter
		set      model.Set[string]
		register model.Register[string]
		log      model.Log[string]
		presence model.Presence[string]
		services model.PresenceMap[string]
		structs  model.Map[[]string]
		list     model.List[string]
		text     model.Text
	)
	for name, h := range map[string]model.Handle{
		"counter": &counter, "set": &set, "register": &register, "log": &log, "presence": &presence, "structs": &structs, "list": &list, "text": &text,
		"services": &services,
	} {
		fixture.Must(t, a.Attach(name, h))
	}
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	large := strings.Repeat("x", 1<<20)
	before := a.Status().Vector
	for name, write := range map[string]func() error{
		"Map.Set":       func() error { return a.Map.Set(ctx, "k", large) },
		"Map.Set, key":  func() error { return a.Map.Set(ctx, large, "v") },
		"Map.SetTTL":    func() error { return a.Map.SetTTL(ctx, "k", large, time.Hour) },
		"Map.Update":    func() error { return a.Map.Update(ctx, "k", func(string, bool) string { return large }) },
		"Map, msgpack":  func() error { return structs.Set(ctx, "k", []string{large}) },
		"Counter.Add":   func() error { return counter.Add(ctx, large, 1) },
		"Set.Add":       func() error { return set.Add(ctx, "s", "small", large) },
		"Register.Set":  func() error { return register.Set(ctx, "r", large) },
		"Log.Append":    func() error { return log.Append(ctx, "small", large) },
		"List.Append":   func() error { return list.Append(ctx, "l", "small", large) },
		"Text, name":    func() error { return text.Insert(ctx, large, 0, "small") },
		"Presence.Set":  func() error { return presence.Set(ctx, large) },
		"SetMetadata":   func() error { return a.SetMetadata(ctx, []byte(large)) },
		"Map.TrySet":    func() error { return a.Map.TrySet(ctx, "k", large) },
		"Log.TryAppend": func() error { return log.TryAppend(ctx, large) },

		"PresenceMap.Set":      func() error { return services.Set(ctx, "k", large) },
		"PresenceMap.Set, key": func() error { return services.Set(ctx, large, "v") },
	} {
		var err error
		used := testutil.Allocated(func() { err = write() })
		if !errors.Is(err, gossip.ErrTooLarge) || !strings.Contains(err.Error(), "at most 1048576") {
			t.Errorf("%s: %v, want ErrTooLarge with the limit", name, err)
		}
		if used > 8<<20 {
			t.Errorf("%s: rejecting 1 MiB allocated %d bytes, want at most 8 MiB", name, used)
		}
	}
	var endless any = large[:64]
	for range 60 {
		endless = []any{endless, endless}
	}
	var values model.Map[any]
	fixture.Must(t, a.Attach("values", &values))
	if err := values.Set(ctx, "k", endless); !errors.Is(err, gossip.ErrTooLarge) || !strings.Contains(err.Error(), "more than 16777216") {
		t.Errorf("a value of 2^60 strings: %v, want ErrTooLarge", err)
	}
	if after := a.Status().Vector; fmt.Sprint(after) != fmt.Sprint(before) {
		t.Errorf("the rejected writes changed the vector to %v from %v", after, before)
	}
}

// checkLinear checks that a size of 10*n allocates about ten times as much as a size of n, rather
// than the hundred times of a quadratic cost. run prepares a size, and returns the function to
// measure.
func checkLinear(t *testing.T, n int, run func(t *testing.T, n int) func()) {
	t.Helper()
	const maxRatio = 40 // slices and maps grow in steps
	var used []uint64
	for _, n := range []int{n, 10 * n} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			f := run(t, n)
			began := time.Now()
			used = append(used, testutil.Allocated(f))
			t.Logf("took %v", time.Since(began))
		})
	}
	if few, many := used[0], used[1]; many > maxRatio*few {
		t.Errorf("size %d allocates %d bytes and size %d allocates %d, want at most %d times as much", n, few, 10*n, many, maxRatio)
	}
}

func TestAllocationIsLinearInData(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	testutil.Subprocess(t, testAllocationIsLinearInData)
}

func testAllocationIsLinearInData(t *testing.T) {
	keys := func(t *testing.T, n int) *fixture.Node {
		a := fixture.StartAlone(t, "a")
		for i := range n {
			a.Set(t, fmt.Sprint(i), "v")
		}
		return a
	}
	for name, run := range map[string]func(t *testing.T, n int) func(){
		"keys": func(t *testing.T, n int) func() {
			return func() { keys(t, n) }
		},
		"deletes": func(t *testing.T, n int) func() {
			a := keys(t, n)
			return func() {
				for i := range n {
					_ = a.Map.Delete(t.Context(), fmt.Sprint(i))
				}
			}
		},
		"keys that expire": func(t *testing.T, n int) func() {
			a := keys(t, 0)
			return func() {
				for i := range n {
					_ = a.Map.SetTTL(t.Context(), fmt.Sprint(i), "v", time.Millisecond)
				}
				testutil.Eventually(t, "all keys have expired", func() bool { return a.Map.Len() == 0 })
			}
		},
		"keys of a full space": func(t *testing.T, n int) func() {
			a := keys(t, 0)
			var m model.Map[int]
			fixture.Must(t, a.AttachWith("full", &m, gossip.SpaceConfig{MaxKeys: n / 2}))
			return func() {
				for i := range n {
					_ = m.Set(t.Context(), fmt.Sprint(i), i)
				}
			}
		},
		"elements of one write": func(t *testing.T, n int) func() {
			a := keys(t, 0)
			var s model.Set[int]
			fixture.Must(t, a.Attach("set", &s))
			all := make([]int, n)
			for i := range all {
				all[i] = i
			}
			return func() { _ = s.Add(t.Context(), "s", all...) }
		},
	} {
		t.Run(name, func(t *testing.T) { checkLinear(t, 2_000, run) })
	}
}

// The cost of a write per watch does not depend on the number of watches. The watches are blocked
// until all writes are done, so that their buffering does not depend on scheduling.
func TestAllocationIsLinearInWatches(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	testutil.Subprocess(t, testAllocationIsLinearInWatches)
}

func testAllocationIsLinearInWatches(t *testing.T) {
	checkLinear(t, 100, func(t *testing.T, n int) func() {
		a := fixture.StartAlone(t, "a")
		var seen, started sync.WaitGroup
		written := make(chan struct{})
		seen.Add(n)
		started.Add(n)
		a.Set(t, "first", "v")
		for range n {
			go func() {
				for c := range a.Map.Watch(t.Context(), model.WatchConfig{State: true}) {
					switch c.Key {
					case "first":
						started.Done()
						<-written
					case "last":
						seen.Done()
						return
					}
				}
			}()
		}
		started.Wait()
		return func() {
			for i := range 100 {
				a.Set(t, fmt.Sprint(i), "v")
			}
			a.Set(t, "last", "v")
			close(written)
			seen.Wait()
		}
	})
}
