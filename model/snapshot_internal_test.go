//go:build long

package model

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/index"
)

// countedItem counts the reads of its key. It is its own index.Keyer.
type countedItem struct {
	key   string
	reads *int
}

func (countedItem) Key(item *countedItem) string {
	*item.reads++
	return item.key
}

// readOnlyHost panics on any call but those of the read lock.
type readOnlyHost struct{ Host }

func (readOnlyHost) RLock() int  { return 0 }
func (readOnlyHost) RUnlock(int) {}

// newCountedSnapshot returns an unopened snapshot of keys that were added in random order.
func newCountedSnapshot(size int, reads *int) *snapshot[countedItem, countedItem, *countedItem] {
	x := new(index.Index[countedItem, countedItem])
	for _, i := range rand.Perm(size) {
		x.Add(&countedItem{fmt.Sprintf("%04d", i), reads})
	}
	return &snapshot[countedItem, countedItem, *countedItem]{
		host: readOnlyHost{}, index: x, undo: new(undoLog[*countedItem]),
		stateOf: func(item *countedItem) *countedItem { return item },
		keyOf:   countedItem{}.Key,
		exists:  func(item *countedItem, _ clock.Timestamp) bool { return item != nil },
	}
}

// searchReads is more than the number of keys that two binary searches examine.
const searchReads = 40

// At every size, a read examines only its results and the keys added since the last read.
func TestSnapshotExaminesOnlyResults(t *testing.T) {
	for _, size := range []int{1, 16, 64, 256, 1000, 1100, 5000} {
		reads := 0
		s := newCountedSnapshot(size, &reads)
		s.take("")
		openAndRead := func(prefix string) []*countedItem {
			s.lockAndOpen()
			return s.readAndClose(t.Context(), prefix)
		}

		for name, read := range map[string]func(string) []*countedItem{"take": s.take, "read": openAndRead} {
			for _, prefix := range []string{"", "000"} {
				s.index.Add(&countedItem{prefix + name, &reads})
				reads = 0
				found := len(read(prefix))
				if limit := found + searchReads*(1+found/snapshotStep); reads > limit {
					t.Errorf("%s(%q) of %d keys examines %d, want at most %d", name, prefix, size, reads, limit)
				}
			}
		}
	}
}

// A small set is sorted once, and the rest of its index is not sorted at all.
func TestSmallSetKeepsItsOrder(t *testing.T) {
	reads := 0
	x := newCountedSnapshot(1000, &reads).index
	var subset index.Subset
	var want []string
	for _, i := range rand.Perm(maxSmallSet) {
		key := fmt.Sprintf("%04d", i)
		subset.Add(x.Hash(key))
		want = append(want, key)
		slices.Sort(want)

		reads = 0
		got := x.ReadSubset(&subset, "0")
		if !slices.EqualFunc(got, want, func(item *countedItem, key string) bool { return item.key == key }) {
			t.Fatalf("after adding %q, the items differ from %q", key, want)
		}
		if limit := 2*len(want) + searchReads; reads > limit {
			t.Fatalf("a read of %d keys examines %d, want at most %d", len(want), reads, limit)
		}
	}
}

// The read of a small table does not wait for a reader that has stalled while sorting.
func TestSmallTableWithStalledReader(t *testing.T) {
	s := newCountedSnapshot(103, new(int))
	var got []string
	s.index.TryWithOrder(func() {
		for _, item := range s.take("01") {
			got = append(got, item.key)
		}
	})
	if want := []string{"0100", "0101", "0102"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
