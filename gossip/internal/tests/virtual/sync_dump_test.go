//go:build long || race

package virtual

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A WriteOnly Sync produces a dump, which a node can read and Restore can turn into a store.
func TestSyncToAFile(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := startSeparate(t, "a", "b")
		a, b := all[0], all[1]
		for i := range 3000 {
			a.Set(t, fmt.Sprint(i), "v")
		}
		a.Delete(t, "7")
		var file bytes.Buffer
		fixture.Must(t, a.Sync(t.Context(), &file, gossip.SyncConfig{WriteOnly: true}))
		saved := file.Bytes()
		b.Set(t, "own", "v")
		begin := time.Now()
		fixture.Must(t, b.Sync(t.Context(), bytes.NewBuffer(saved), gossip.SyncConfig{ReadOnly: true}))
		if took := time.Since(begin); took > time.Second || b.Map.Len() != 3000 || !b.Has("7", "")() {
			t.Errorf("b has %d keys after %v, want 3000 within 1s", b.Map.Len(), took)
		}
		fixture.CheckInvariants(t, b)
		a.Delete(t, "8")
		a.Set(t, "9", "new")
		fixture.Must(t, a.Sync(t.Context(), bytes.NewBuffer(saved), gossip.SyncConfig{ReadOnly: true}))
		if !a.Has("8", "")() || !a.Has("9", "new")() || a.Map.Len() != 2998 {
			t.Error("an old dump brought back a deleted or overwritten value")
		}
		fixture.Eventually(t, time.Minute, "a has collected its tombstones", func() bool { return tombstones(a) == 0 })
		err := b.Sync(t.Context(), bytes.NewBuffer(saved[:len(saved)-1]), gossip.SyncConfig{ReadOnly: true})
		if !errors.Is(err, gossip.ErrDamaged) {
			t.Errorf("Sync from a truncated dump = %v, want ErrDamaged", err)
		}
		dir := t.TempDir()
		fixture.Must(t, gossip.Restore(t.Context(), gossip.Config{Name: "c", Dir: dir}, bytes.NewReader(saved)))
		if c := fixture.StartAlone(t, "c", fixture.Dir(dir)); c.Map.Len() != 2999 {
			t.Errorf("the restored store has %d keys, want 2999", c.Map.Len())
		}
	})
}

// A cluster that reads a daily dump of another one has the dump's keys and its own. Keys that
// either cluster deleted stay deleted, even after both have collected the tombstones.
func TestSyncToAFileEachDay(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		here, there := memnet.New(memnet.Config{}), memnet.New(memnet.Config{})
		a, b, c := fixture.Start(t, here, "a", collectSoon), fixture.Start(t, there, "b", collectSoon), fixture.Start(t, there, "c", collectSoon)
		for i := range 100 {
			a.Set(t, fmt.Sprint(i), "v")
		}
		c.Set(t, "own", "v")
		for day := range 4 {
			var file bytes.Buffer
			begin := time.Now()
			fixture.Must(t, errors.Join(a.Sync(t.Context(), &file, gossip.SyncConfig{WriteOnly: true}), b.Sync(t.Context(), &file, gossip.SyncConfig{ReadOnly: true})))
			if took := time.Since(begin); took > time.Second {
				t.Errorf("day %d: the dump took %v, want at most 1s", day, took)
			}
			want := 101 - 11*day
			fixture.Eventually(t, 10*time.Second, "c has the keys of the dump", func() bool { return fixture.Agree(b, c)() && c.Map.Len() == want })
			c.Delete(t, fmt.Sprint(day))
			for i := range 10 {
				a.Delete(t, fmt.Sprint(50+10*day+i))
			}
			fixture.Eventually(t, time.Minute, "all nodes have collected their tombstones", func() bool { return tombstones(a, b, c) == 0 })
			time.Sleep(2 * removeSoon)
		}
		fixture.CheckInvariants(t, a, b, c)
	})
}

// Each dump of a node without a store is a consistent snapshot, and does not block writers.
func TestSyncToAFileWhileOthersWrite(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := startSeparate(t, "a")[0]
		for i := range 3 * snapshotBatch {
			a.Set(t, fmt.Sprint("key ", i), "v")
		}
		for range 3 {
			w := pairWriter{t: t, p: a}
			if err := a.Sync(t.Context(), struct {
				io.Reader
				io.Writer
			}{nil, &w}, gossip.SyncConfig{WriteOnly: true}); err != nil {
				t.Fatal(err)
			}
			old, err := gossip.OpenBackup(t.Context(), &w.Buffer)
			fixture.Must(t, err)
			var m model.Map[string]
			fixture.Must(t, old.Attach("s", &m))
			first, _ := m.Get("first")
			second, _ := m.Get("second")
			if m.Len() != a.Map.Len() || first != second || first == "" {
				t.Errorf("the dump has %d of %d keys, first = %q, second = %q; want all keys and equal values", m.Len(), a.Map.Len(), first, second)
			}
			fixture.CheckInvariants(t, &fixture.Node{Node: old, Name: "the dump"}, a)
			if err := errors.Join(old.Close(), a.Map.Delete(t.Context(), "first"), a.Map.Delete(t.Context(), "key 0")); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestSyncDoesNotWriteOverDump(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := startSeparate(t, "a")[0]
		var dump bytes.Buffer
		name := filepath.Join(t.TempDir(), "dump")
		fixture.Must(t, errors.Join(a.Sync(t.Context(), &dump, gossip.SyncConfig{WriteOnly: true}), os.WriteFile(name, dump.Bytes(), 0o600)))
		const want = "the stream is a file, which can only hold a dump"
		for _, cfg := range []gossip.SyncConfig{{}, {Live: true}, followConfig} {
			f, err := os.OpenFile(name, os.O_RDWR, 0)
			fixture.Must(t, err)
			if err := a.Sync(t.Context(), f, cfg); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%+v: got %v, want %q", cfg, err, want)
			}
			if got, err := os.ReadFile(name); err != nil || !bytes.Equal(got, dump.Bytes()) {
				t.Fatalf("%+v: the dump has changed (%v)", cfg, err)
			}
		}
	})
}

func TestSyncDumpWaitsUntilCaughtUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a := startEmptied(t, net, "a")
		var dump bytes.Buffer
		short, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := a.Sync(short, &dump, gossip.SyncConfig{WriteOnly: true}); !errors.Is(err, context.DeadlineExceeded) || dump.Len() > 0 {
			t.Fatalf("got %v and %d bytes, want a timeout and no bytes", err, dump.Len())
		}
		done := make(chan error, 1)
		go func() { done <- a.Sync(t.Context(), &dump, gossip.SyncConfig{WriteOnly: true}) }()
		stillRunning(t, done, time.Minute)
		startSource(t, net)
		b := startSeparate(t, "b")[0]
		fixture.Must(t, errors.Join(awaitResult(t, done, time.Minute), b.Sync(t.Context(), &dump, gossip.SyncConfig{ReadOnly: true})))
		if !b.Has("k", "v")() {
			t.Error("the dump lacks the cluster's key")
		}
	})
}

func TestSyncRefillsFromDump(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a, source := startEmptied(t, memnet.New(memnet.Config{}), "a"), startSource(t, memnet.New(memnet.Config{}))
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		var dump bytes.Buffer
		err := errors.Join(source.Sync(ctx, &dump, gossip.SyncConfig{WriteOnly: true}), a.Sync(ctx, &dump, gossip.SyncConfig{ReadOnly: true}), a.Synced(ctx))
		if err != nil || !a.Has("k", "v")() {
			t.Errorf("got %d keys and %v, want the dump's key", a.Map.Len(), err)
		}
	})
}
