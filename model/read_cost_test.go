//go:build long || race

package model_test

import (
	"fmt"
	"maps"
	"runtime"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"
)

// These tests count the steps of a read, each of which visits a bounded number of keys.

// readCostTypes returns keyedTypes, and the other reads that list keys.
func readCostTypes() map[string]func() keyedType {
	types := maps.Clone(keyedTypes)
	for _, call := range []string{"All", "Prefix", "From", "List"} {
		types["map "+call] = func() keyedType { return mapType(call) }
	}
	return types
}

// mapType returns a Map that is read with the named method.
func mapType(call string) keyedType {
	m := new(model.Map[string])
	typ := keyedType{
		handle: m, hasTTL: true, all: m.All(),
		put: func(key, _ string, ttl time.Duration) (string, error) {
			if ttl > 0 {
				return "x", m.SetTTL(ctx, key, "x", ttl)
			}
			return "x", m.Set(ctx, key, "x")
		},
		remove: func(key string) error { return m.Delete(ctx, key) },
		watch: convertChanges(m.Watch, func(c model.MapChange[string], _ map[string]string) (string, string) {
			return c.Key, c.Value
		}),
	}
	switch call {
	case "Prefix":
		typ.all = m.Prefix("e")
	case "From":
		typ.all = m.From("e", "")
	case "List":
		typ.all = convertAll(m.List(), func(v any) string { return fmt.Sprint(v) })
	}
	return typ
}

// A read pays nothing for keys that were deleted or have expired. The test measures allocations, so it is not parallel.
func TestReadCostFollowsResults(t *testing.T) {
	for name, open := range readCostTypes() {
		for _, sorted := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/deleted/sorted=", sorted), func(t *testing.T) { testReadCost(t, open(), 0, sorted) })
			if open().hasTTL {
				t.Run(fmt.Sprint(name, "/expired/sorted=", sorted), func(t *testing.T) { testReadCost(t, open(), time.Second, sorted) })
			}
		}
	}
}

// testReadCost removes most keys, by expiry unless ttl is 0, and reads the others.
func testReadCost(t *testing.T, typ keyedType, ttl time.Duration, sorted bool) {
	const live, dead = 5, 5000
	node := testhost.New(typ.handle)
	host := newPausingHost(node)
	must(t, typ.handle.Bind(host))
	keys := numberedElems(dead + live)
	put := func(keys []string, ttl time.Duration) {
		for _, key := range keys {
			_, err := typ.put(key, "", ttl)
			must(t, err)
		}
	}
	put(keys[:dead], ttl)
	put(keys[dead:], 0)
	if sorted {
		_ = maps.Collect(typ.all)
	}
	if ttl > 0 {
		node.Expire(2000)
	} else {
		for _, key := range keys[:dead] {
			must(t, typ.remove(key))
		}
	}
	check := func(call string, want int, read func(got map[string]string)) {
		steps := 0
		host.pause = func() { steps++ }
		got := map[string]string{}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		read(got)
		runtime.ReadMemStats(&after)
		bytes := after.TotalAlloc - before.TotalAlloc
		if len(got) != want || steps > 3 || bytes > 4*dead {
			t.Errorf("%s: %d keys in %d steps and %d bytes, want %d in at most 3 and %d", call, len(got), steps, bytes, want, 4*dead)
		}
	}
	all := func(got map[string]string) { maps.Insert(got, typ.all) }
	check("read", live, all)
	check("watch", live, func(got map[string]string) {
		for apply := range typ.watch(model.WatchConfig{State: true}) {
			apply(got)
		}
	})
	put(keys[:1], 0)
	check("read after a key has returned", live+1, all)
}

// An ordered read takes only the read lock, even if it has to sort. Starting a watch would exclude other readers.
func TestOrderedReadsShareLock(t *testing.T) {
	t.Parallel()
	for name, open := range readCostTypes() {
		typ := open()
		h := testhost.Attach(typ.handle)
		h.OnWatch = func() { t.Errorf("%s: a read started a watch", name) }
		for i, key := range numberedElems(1500) {
			_, err := typ.put(key, "", 0)
			must(t, err)
			if i < 1498 {
				continue
			}
			if got := len(maps.Collect(typ.all)); got != i+1 {
				t.Errorf("%s: got %d keys, want %d", name, got, i+1)
			}
		}
	}
}

// The first ordered read sorts in bulk, although keys are deleted, expire, and are collected meanwhile.
func TestBulkSortSurvivesChanges(t *testing.T) {
	t.Parallel()
	var m model.Map[string]
	h := testhost.Attach(&m)
	keys := numberedElems(6000)
	for i, key := range keys {
		must(t, m.SetTTL(ctx, key, "x", time.Duration(1+i)*time.Second))
	}
	steps := 0
	h.OnRead = func() {
		steps++
		h.Expire(1000*steps + 900)
		must(t, m.Delete(ctx, keys[1000+steps]), m.Delete(ctx, keys[2000+steps]))
		h.Discard(m.Find([]byte(keys[1000+steps])))
	}
	if got := maps.Collect(m.All()); len(got) != len(keys) || steps > 10 {
		t.Errorf("All yields %d keys in %d steps, want %d in at most 10", len(got), steps, len(keys))
	}
}
