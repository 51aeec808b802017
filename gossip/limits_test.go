package gossip

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// allocated returns the bytes that f allocates, garbage included. It counts the whole process,
// so its callers run in [testutil.Subprocess].
func allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

// Whatever is written and however: past Config.MaxUpdate it is refused by an error that
// names the limit, for not much more memory than it has, and nothing was written.
func TestWritesPastMaxUpdate(t *testing.T) {
	t.Parallel()
	testutil.Subprocess(t, testWritesPastMaxUpdate)
}

func testWritesPastMaxUpdate(t *testing.T) {
	a := startOn(t, memnet.New(memnet.Config{}), "a")
	var (
		counter  model.Counter
		set      model.Set[string]
		register model.Register[string]
		log      model.Log[string]
		presence model.Presence[string]
		structs  model.Map[[]string]
		list     model.List[string]
		text     model.Text
	)
	for name, h := range map[string]model.Handle{
		"counter": &counter, "set": &set, "register": &register, "log": &log, "presence": &presence, "structs": &structs, "list": &list, "text": &text,
	} {
		attach(t, a.Node, name, h)
	}
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	large := strings.Repeat("x", 1<<20)
	before := a.Status().Vector
	for name, write := range map[string]func() error{
		"Map.Set":       func() error { return a.m.Set(ctx, "k", large) },
		"Map.Set, key":  func() error { return a.m.Set(ctx, large, "v") },
		"Map.SetTTL":    func() error { return a.m.SetTTL(ctx, "k", large, time.Hour) },
		"Map.Update":    func() error { return a.m.Update(ctx, "k", func(string, bool) string { return large }) },
		"Map, msgpack":  func() error { return structs.Set(ctx, "k", []string{large}) },
		"Counter.Add":   func() error { return counter.Add(ctx, large, 1) },
		"Set.Add":       func() error { return set.Add(ctx, "s", "small", large) },
		"Register.Set":  func() error { return register.Set(ctx, "r", large) },
		"Log.Append":    func() error { return log.Append(ctx, "small", large) },
		"List.Append":   func() error { return list.Append(ctx, "l", "small", large) },
		"Text, name":    func() error { return text.Insert(ctx, large, 0, "small") },
		"Presence.Set":  func() error { return presence.Set(ctx, large) },
		"SetMetadata":   func() error { return a.SetMetadata(ctx, []byte(large)) },
		"Map.TrySet":    func() error { return a.m.TrySet(ctx, "k", large) },
		"Log.TryAppend": func() error { return log.TryAppend(ctx, large) },
	} {
		var err error
		used := allocated(func() { err = write() })
		if !errors.Is(err, ErrTooLarge) || !strings.Contains(err.Error(), "at most 1048576") {
			t.Errorf("%s: %v, want ErrTooLarge with the limit", name, err)
		}
		if used > 8<<20 {
			t.Errorf("%s: refusing 1 MiB took %d bytes", name, used)
		}
	}
	var endless any = large[:64]
	for range 60 {
		endless = []any{endless, endless}
	}
	var values model.Map[any]
	attach(t, a.Node, "values", &values)
	if err := values.Set(ctx, "k", endless); !errors.Is(err, ErrTooLarge) || !strings.Contains(err.Error(), "more than 16777216") {
		t.Errorf("a value of 2^60 strings: %v, want ErrTooLarge", err)
	}
	if after := a.Status().Vector; fmt.Sprint(after) != fmt.Sprint(before) {
		t.Errorf("refused writes have versions: %v, before %v", after, before)
	}
}

func TestNamesPastTheirLimits(t *testing.T) {
	a := startBare(t, memnet.New(memnet.Config{}), "a")
	long := strings.Repeat("x", 129)
	for what, tt := range map[string]struct {
		err  error
		want string
	}{
		"node":               {Config{Name: long}.Validate(), "gossip: Config.Name: 129 bytes exceeds the limit of 128"},
		"node, not UTF-8":    {Config{Name: "\xff"}.Validate(), "gossip: Config.Name: "},
		"cluster":            {Config{Name: "a", Cluster: long}.Validate(), "gossip: Config.Cluster: 129 bytes exceeds the limit of 128"},
		"space":              {a.Attach(long, new(model.Counter)), "gossip: space name is 129 bytes, must be between 1 and 128"},
		"space, none":        {a.Attach("", new(model.Counter)), "gossip: space name is 0 bytes, must be between 1 and 128"},
		"space, not UTF-8":   {a.Attach("\xff", new(model.Counter)), "gossip: space name "},
		"metadata, at first": {Config{Name: "a", Metadata: make([]byte, 1<<20)}.Validate(), "gossip: Config.Metadata: 1048576 bytes exceeds the limit of "},
	} {
		if tt.err == nil || !strings.HasPrefix(tt.err.Error(), tt.want) {
			t.Errorf("%s: %v, want %s…", what, tt.err, tt.want)
		}
	}
	if err := a.Attach(long[:128], new(model.Counter)); err != nil {
		t.Errorf("a name of 128 bytes: %v", err)
	}
}

// One space too many is refused; those that are there go on.
func TestSpacesPastTheirLimit(t *testing.T) {
	a := startOn(t, memnet.New(memnet.Config{}), "a") // with its metadata's that is two
	for i := range 998 {
		attach(t, a.Node, fmt.Sprint(i), new(model.Counter))
	}
	if err := a.Attach("more", new(model.Counter)); err == nil || !strings.Contains(err.Error(), "1000 spaces") {
		t.Errorf("space 1001: %v", err)
	}
	set(t, &a.m, "k", "v")
}

// proportional fails unless ten times as much allocates about ten times as much: what grows with
// the square allocates a hundred times as much. It logs how long both took. run prepares, and
// returns what counts.
func proportional(t *testing.T, n int, run func(t *testing.T, n int) func()) {
	t.Helper()
	const most = 40 // memory is taken in steps
	var used []uint64
	for _, n := range []int{n, 10 * n} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			f := run(t, n)
			began := time.Now()
			used = append(used, allocated(f))
			t.Logf("took %v", time.Since(began))
		})
	}
	if few, many := used[0], used[1]; many > most*few {
		t.Errorf("%d allocate %d bytes, %d allocate %d", n, few, 10*n, many)
	}
}

func TestTenTimesTheDataTakesTenTimesTheMemory(t *testing.T) {
	t.Parallel()
	testutil.Subprocess(t, testTenTimesTheDataTakesTenTimesTheMemory)
}

func testTenTimesTheDataTakesTenTimesTheMemory(t *testing.T) {
	keys := func(t *testing.T, n int) *peer {
		a := startOn(t, memnet.New(memnet.Config{}), "a")
		for i := range n {
			set(t, &a.m, fmt.Sprint(i), "v")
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
					_ = a.m.Delete(t.Context(), fmt.Sprint(i))
				}
			}
		},
		"keys that expire": func(t *testing.T, n int) func() {
			a := keys(t, 0)
			return func() {
				for i := range n {
					_ = a.m.SetTTL(t.Context(), fmt.Sprint(i), "v", time.Millisecond)
				}
				testutil.Eventually(t, "all keys have expired", func() bool { return a.m.Len() == 0 })
			}
		},
		"keys of a full space": func(t *testing.T, n int) func() {
			a := keys(t, 0)
			var m model.Map[int]
			if err := a.AttachWith("full", &m, SpaceConfig{MaxKeys: n / 2}); err != nil {
				t.Fatal(err)
			}
			return func() {
				for i := range n {
					_ = m.Set(t.Context(), fmt.Sprint(i), i)
				}
			}
		},
		"elements of one write": func(t *testing.T, n int) func() {
			a := keys(t, 0)
			var s model.Set[int]
			attach(t, a.Node, "set", &s)
			all := make([]int, n)
			for i := range all {
				all[i] = i
			}
			return func() { _ = s.Add(t.Context(), "s", all...) }
		},
		"writers that wait": func(_ *testing.T, n int) func() {
			th := newThrottle(Config{}.withDefaults())
			return func() {
				th.turn <- struct{}{}
				var all sync.WaitGroup
				for range n {
					all.Go(func() {
						if pass, err := th.await(context.Background(), nil); err == nil {
							pass()
						}
					})
				}
				<-th.turn
				all.Wait()
			}
		},
	} {
		t.Run(name, func(t *testing.T) { proportional(t, 2_000, run) })
	}
}

// A write costs each watch of its space the same, however many there are. They are shown
// nothing until all is written: how much a watch gathers does not depend on who runs when.
func TestTenTimesTheWatches(t *testing.T) {
	t.Parallel()
	testutil.Subprocess(t, testTenTimesTheWatches)
}

func testTenTimesTheWatches(t *testing.T) {
	proportional(t, 100, func(t *testing.T, n int) func() {
		a := startOn(t, memnet.New(memnet.Config{}), "a")
		var seen, begun sync.WaitGroup
		written := make(chan struct{})
		seen.Add(n)
		begun.Add(n)
		set(t, &a.m, "first", "v")
		for range n {
			go func() {
				for c := range a.m.Watch(t.Context(), model.WatchConfig{State: true}) {
					switch c.Key {
					case "first":
						begun.Done()
						<-written
					case "last":
						seen.Done()
						return
					}
				}
			}()
		}
		begun.Wait()
		return func() {
			for i := range 100 {
				set(t, &a.m, fmt.Sprint(i), "v")
			}
			set(t, &a.m, "last", "v")
			close(written)
			seen.Wait()
		}
	})
}
