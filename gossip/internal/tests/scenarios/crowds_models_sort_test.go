//go:build long || race

package scenarios

import (
	"context"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// readerBacklog is a number of new keys that one reader sorts for all.
const readerBacklog = 5_000

// A pausableMap lets a test interrupt a reader when it releases the lock.
type pausableMap struct {
	model.Map[int]
	host pausableHost
	keys []string // the keys that grow has added, in order
}

func (m *pausableMap) Bind(h model.Host) error {
	m.host.Host = h
	return m.Map.Bind(&m.host)
}

type pausableHost struct {
	model.Host
	afterRead atomic.Pointer[func()] // called once
}

func (h *pausableHost) RUnlock(reader int) {
	h.Host.RUnlock(reader)
	f := h.afterRead.Swap(nil)
	if f != nil {
		(*f)()
	}
}

// grow adds a backlog of keys that start with "k/".
func (m *pausableMap) grow(t *testing.T) {
	for range readerBacklog {
		key := "k/" + modelKey(len(m.keys))
		fixture.Must(t, m.Set(t.Context(), key, 1))
		m.keys = append(m.keys, key)
	}
	slices.Sort(m.keys)
}

// check reads the keys that start with "k/0" in one of three ways, and compares them with m.keys.
func (m *pausableMap) check(t *testing.T, way int) {
	const prefix = "k/0"
	var got []string
	switch way % 3 {
	case 0:
		for key := range m.Prefix(prefix) {
			got = append(got, key)
		}
	case 1:
		for key := range m.From(prefix, "") {
			got = append(got, key)
		}
	case 2:
		for c := range m.Watch(t.Context(), model.WatchConfig{Prefix: prefix, State: true}) {
			got = append(got, c.Key)
			if !c.More {
				break
			}
		}
	}

	end := slices.IndexFunc(m.keys, func(key string) bool { return !strings.HasPrefix(key, prefix) })
	if !slices.Equal(got, m.keys[:end]) {
		t.Errorf("reader %d got %d keys, which differ from the %d that were written", way, len(got), end)
	}
}

// TestReadersWaitForOneSort pauses the reader that sorts, and checks what happens to the others.
func TestReadersWaitForOneSort(t *testing.T) {
	for _, event := range []string{"stalls in its loop", "exits in its loop", "exits in the sort", "outlasts the node"} {
		t.Run("unsorted/"+event, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) { interruptSort(t, event, false) })
		})
		t.Run("half sorted/"+event, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) { interruptSort(t, event, true) })
		})
	}
}

func interruptSort(t *testing.T, event string, halfSorted bool) {
	n := fixture.StartAlone(t, "a")
	var m pausableMap
	fixture.Must(t, n.Attach("m", &m))
	m.grow(t)
	if halfSorted {
		m.check(t, 0)
		m.grow(t)
	}

	// Pause the first reader once it has found the backlog. Goexit unwinds it as a panic would.
	paused, resume := context.WithCancel(t.Context())
	defer resume()
	pause := func() {
		<-paused.Done()
		if event == "exits in the sort" {
			runtime.Goexit()
		}
	}
	m.host.afterRead.Store(&pause)
	go func() {
		for range m.From("", "") {
			if event == "exits in its loop" {
				runtime.Goexit()
			}
			<-t.Context().Done()
		}
	}()
	synctest.Wait()

	const readers = 6
	var finished atomic.Int32
	expect := func(when string, want int32) {
		t.Helper()
		synctest.Wait()
		if got := finished.Load(); got != want {
			t.Fatalf("%s, %d readers had finished, want %d", when, got, want)
		}
	}
	for i := range readers {
		go func() {
			m.check(t, i)
			finished.Add(1)
		}()
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		readerCount(m.Watch(ctx, model.WatchConfig{State: true}))
		finished.Add(1)
	}()
	expect("during the sort", 0)

	fixture.Must(t, m.Set(t.Context(), "writes do not wait", 1))
	cancel()
	expect("after one was canceled", 1)

	if event == "outlasts the node" {
		fixture.Must(t, n.Close())
	} else {
		resume()
	}
	expect("in the end", 1+readers)
}

// TestSortUnderStress reads backlogs of keys while other keys come and go, and watches are canceled.
func TestSortUnderStress(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(8))
	n := fixture.StartAlone(t, "a")
	var m pausableMap
	fixture.Must(t, n.Attach("m", &m))

	for round := range fixture.Size(3, 20) {
		m.grow(t)

		var wg sync.WaitGroup
		for i := range fixture.Size(24, 200) {
			ctx, cancel := context.WithCancel(t.Context())
			wg.Go(func() { readerCount(m.Watch(ctx, model.WatchConfig{Prefix: "k/00", State: true})) })
			wg.Go(func() { m.check(t, i) })
			wg.Go(func() {
				defer cancel()
				if err := m.Set(ctx, modelKey(round+i+1), 1); err != nil {
					t.Error(err)
				}
				if err := m.Delete(ctx, modelKey(round+i)); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
	}
}
