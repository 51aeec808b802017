package index

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
)

// A concurrent reader finds nothing, or an item that the key had at some point during the call. It
// never finds an older item or another key's. Meanwhile, the index grows to several segments and
// pages, and shrinks again.
func TestIndexConcurrentReads(t *testing.T) {
	t.Parallel()
	const (
		n      = 2 * pageLen
		cycles = 3
	)
	keys := make([]string, n)
	for i := range keys {
		keys[i] = fmt.Sprint(i)
	}
	var (
		x       = testIndex{hasher: newHasher(1)}
		written [n]atomic.Uint64 // the newest version stored for each key
		stop    atomic.Bool
		readers sync.WaitGroup
		found   sync.WaitGroup // each reader has found an item or exited
	)
	for r := range uint64(2) {
		found.Add(1)
		readers.Go(func() {
			first := sync.OnceFunc(found.Done)
			defer first()
			for random := rand.New(rand.NewPCG(1, r)); !stop.Load(); {
				i := random.IntN(n)
				minVersion := written[i].Load()
				u := x.Get(keys[i])
				if u == nil {
					continue
				}
				first()
				if string(u.Key) != keys[i] || u.Version < minVersion {
					t.Errorf("Get(%q) = version %d of %q, want at least version %d", keys[i], u.Version, u.Key, minVersion)
					return
				}
			}
		})
	}
	version, random := uint64(0), rand.New(rand.NewPCG(2, 2))
	set := func(i int) {
		version++
		x.set(&item{Key: []byte(keys[i]), Version: version})
		written[i].Store(version)
	}
	for cycle := range cycles {
		for _, i := range random.Perm(n) {
			set(i)
			set(random.IntN(n))
		}
		if err := x.check(); err != nil {
			t.Error(err)
		}
		removals := n
		if cycle == 0 {
			removals = pageLen + 100 // leave one page, almost full
			found.Wait()             // the readers may start late
		}
		for _, i := range random.Perm(n)[:removals] {
			x.Delete(keys[i])
		}
	}
	stop.Store(true)
	readers.Wait()
}

// A reader with a stale position gets nil.
func TestArrayStalePosition(t *testing.T) {
	t.Parallel()
	var r array[item]
	if r.at(0) != nil {
		t.Error("at(0) of an empty array is not nil")
	}
	const n = 2*pageLen + pageLen/2
	for range n {
		r.push(&item{})
	}
	for range n {
		r.pop()
		for pos := uint32(r.count); pos < n; pos += pageLen / 4 {
			if r.at(pos) != nil {
				t.Fatalf("at(%d) of an array of length %d is not nil", pos, r.count)
			}
		}
	}
}

// Adding a page never overwrites an entry in a page list that a reader may still hold.
func TestArrayKeepsOldPageLists(t *testing.T) {
	t.Parallel()
	var r array[item]
	for range pageLen + 1 {
		r.push(&item{})
	}
	list := *r.pages.Load()
	last := &list[1][0]
	r.pop()
	r.push(&item{})
	if &list[1][0] != last {
		t.Error("push overwrote a page list that is still in use")
	}
}
