package tests

import (
	"context"
	"errors"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/internal/testhost"

	"maps"
	"math/bits"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"unicode/utf8"

	"github.com/insecure-scuttlebutt/scuttlebutt/model"
	"github.com/insecure-scuttlebutt/scuttlebutt/model/modeltest"
)

const kindRemove = 8 // the Kind of an update that removes elements of a run

// findLateInsert runs a random editing history, and returns an insert that is later than the
// tombstone of its run, if there is one. Such an insert could arrive after the tombstone is
// collected, and restore removed elements.
func findLateInsert(t *testing.T, seed uint64, fresh func() model.Handle) (insert, tombstone *model.Update) {
	c := newCluster(t, seed, fresh)
	for range 300 {
		c.step(func(h *testhost.Host) error {
			m := h.Model.(interface {
				Len(name string) int
				Insert(ctx context.Context, name string, at int, text string) error
				Remove(ctx context.Context, name string, at, n int) error
				Tend(ctx context.Context) error
			})
			n := m.Len("t")
			at := c.rng.IntN(n + 1)
			switch k := c.rng.IntN(10); {
			case k == 0:
				return m.Tend(ctx)
			case k < 5:
				return m.Remove(ctx, "t", at, min(c.rng.IntN(6), n-at))
			}
			return m.Insert(ctx, "t", n, "x")
		}, func(*model.Update) {})
	}
	last := map[string]*model.Update{}
	for _, us := range c.all {
		for _, u := range us {
			if u.IsTombstone() && (last[string(u.Key)] == nil || last[string(u.Key)].Time < u.Time) {
				last[string(u.Key)] = u
			}
		}
	}
	for _, us := range c.all {
		for _, u := range us {
			if dead := last[string(u.Key)]; dead != nil && !u.IsTombstone() && u.Kind != kindRemove && u.Time > dead.Time {
				return u, dead
			}
		}
	}
	return nil, nil
}

// eagerText is a faulty Text that writes a tombstone as soon as all known elements of a run are
// removed.
type eagerText struct{ *model.Text }

func (m eagerText) Bind(h model.Host) error { return m.Text.Bind(eagerHost{h.(*testhost.Host)}) }

type eagerHost struct{ *testhost.Host }

func (h eagerHost) Write(ctx context.Context, wait bool, f func(*model.Tx) error) error {
	return h.Host.Write(ctx, wait, func(tx *model.Tx) error {
		err := f(tx)
		drafts := tx.Drafts()
		for i, d := range drafts {
			length, removed := 0, 0
			for _, u := range h.Log {
				if string(u.Key) == string(d.Key) && u.Kind != kindRemove {
					length = max(length, utf8.RuneCount(u.Value))
				}
			}
			for _, b := range d.Value {
				removed += bits.OnesCount8(b)
			}
			if d.Kind == kindRemove && removed == length {
				drafts[i].Kind, drafts[i].Value = model.Tombstone, nil
			}
		}
		return err
	})
}

func TestNoInsertIsLaterThanItsTombstone(t *testing.T) {
	t.Parallel()
	found := false
	for seed := range uint64(max(*lawCases/10, 5)) {
		if insert, dead := findLateInsert(t, seed, func() model.Handle { return new(model.Text) }); insert != nil {
			t.Fatalf("seed %d: %v inserts %q after %v has removed it", seed, insert.Dot, insert.Value, dead.Dot)
		}
	}
	for seed := uint64(20); seed > 0 && !found; seed-- {
		insert, _ := findLateInsert(t, seed-1, func() model.Handle { return eagerText{new(model.Text)} })
		found = insert != nil
	}
	if !found {
		t.Error("no late insert was found for eagerText, want one")
	}
}

// The laws hold even for arbitrary updates from other programs or faulty nodes.
func TestAnyUpdatesKeepTheLaws(t *testing.T) {
	t.Parallel()
	const root = "\x01t\x01aaaaa" // a name, and the author of a path
	keys := []string{
		root + "\x81", root + "\x82", root + "\x7e", root + "\x81\x00\x01\x00\x81", root + "\x81\x01\x00\x00\x82", // valid keys
		"", "\x01", "\x01t", root, root + "\x81\x00", root + "\x81\x00\x07\x00\x81", "\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
	}
	values := []string{
		"", "\x01a", "\x01a\x01b", "\x01a\x01b\x01c", "ä", "\xe4", "\x05ab", "\x00\x00", "\x01o\x01a", "\x01o\x01b\x01c", strings.Repeat("\x00", 300),
		"\x08\x01aaaaa\x81\x00\x01a", "\x08\x01aaaaa\x81\x01\x01b", "\x08\x01aaaaa\x82\x00\x01c", // moved from one of the keys
	}
	drafts := func(rng *rand.Rand) []model.Draft {
		all := make([]model.Draft, 1+rng.IntN(2))
		for i := range all {
			all[i] = model.Draft{Key: []byte(keys[rng.IntN(len(keys))]), Value: []byte(values[rng.IntN(len(values))]), Kind: model.Kind(rng.IntN(256))}
			if rng.IntN(4) > 0 {
				all[i].Key, all[i].Kind = []byte(keys[rng.IntN(5)]), []model.Kind{0, 1, 4, 8, 16, model.Tombstone}[rng.IntN(6)]
			}
		}
		return all
	}
	t.Run("text", func(t *testing.T) {
		modeltest.Check(t, modeltest.Config[*model.Text]{
			New:    func() *model.Text { return new(model.Text) },
			Drafts: func(rng *rand.Rand, _ *model.Text) []model.Draft { return drafts(rng) },
			Write:  editText, Value: textContents, Cases: 10 * *lawCases, Seed: *lawSeed,
		})
	})
	t.Run("list", func(t *testing.T) {
		modeltest.Check(t, modeltest.Config[*model.List[string]]{
			New:    func() *model.List[string] { return new(model.List[string]) },
			Drafts: func(rng *rand.Rand, _ *model.List[string]) []model.Draft { return drafts(rng) },
			Value:  func(m *model.List[string]) any { return maps.Collect(m.List()) },
			Cases:  10 * *lawCases, Seed: *lawSeed,
		})
	})
}

// Snapshots are unaffected by concurrent writes. Run this test with -race.
func TestTextConcurrentReads(t *testing.T) {
	t.Parallel()
	var m model.Text
	testhost.Attach(&m)
	done := make(chan struct{})
	var readers sync.WaitGroup
	for range 2 {
		readers.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}
				for name, text := range m.All() {
					if strings.Trim(text, "ab") != "" {
						t.Errorf("text %q = %q, want only a and b", name, text)
					}
				}
				_ = m.Index("t", m.Cursor("t", m.Len("t")/2))
			}
		})
	}
	for i := range 3000 {
		n := m.Len("t")
		err := m.Insert(t.Context(), "t", i*7%(n+1), "ab"[i%2:][:1])
		if n > 100 {
			err = errors.Join(err, m.Remove(t.Context(), "t", i*5%(n-9), 9))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	close(done)
	readers.Wait()
}
