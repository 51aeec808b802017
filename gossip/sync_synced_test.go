package gossip

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// startEmptied starts a node whose damaged store was set aside, so that it cannot catch up alone.
func startEmptied(t *testing.T, net *memnet.Network, name string) *peer {
	t.Helper()
	dir := t.TempDir()
	refill := func(c *Config) { c.Dir, c.Refill = dir, true }
	p := startOn(t, memnet.New(memnet.Config{}), name, refill)
	set(t, &p.m, "lost", "v")
	if err := p.Close(); err != nil {
		t.Fatal(err)
	}
	snapshots, err := filepath.Glob(filepath.Join(dir, "snap-*"))
	if err != nil {
		t.Fatal(err)
	}
	damage(t, snapshots[0], 100)
	return startOn(t, net, name, refill)
}

// startSource starts a node that has the key "k".
func startSource(t *testing.T, net *memnet.Network) *peer {
	t.Helper()
	dir := t.TempDir()
	p := startOn(t, memnet.New(memnet.Config{}), "source", storedIn(dir))
	set(t, &p.m, "k", "v")
	if err := p.Close(); err != nil {
		t.Fatal(err)
	}
	return startOn(t, net, "source", storedIn(dir))
}

func TestSyncDumpWaitsUntilCaughtUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a := startEmptied(t, net, "a")
		var dump bytes.Buffer
		short, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := a.Sync(short, &dump, SyncConfig{WriteOnly: true}); !errors.Is(err, context.DeadlineExceeded) || dump.Len() > 0 {
			t.Fatalf("got %v and %d bytes, want a timeout and no bytes", err, dump.Len())
		}
		done := make(chan error, 1)
		go func() { done <- a.Sync(t.Context(), &dump, SyncConfig{WriteOnly: true}) }()
		stillRunning(t, done, time.Minute)
		startSource(t, net)
		b := loners(t, "b")[0]
		if err := errors.Join(result(t, done, time.Minute), b.Sync(t.Context(), &dump, SyncConfig{ReadOnly: true})); err != nil {
			t.Fatal(err)
		}
		if !has(&b.m, "k", "v")() {
			t.Error("the dump lacks the cluster's key")
		}
	})
}

func TestSyncSenderWaitsUntilCaughtUp(t *testing.T) {
	for name, sender := range map[string]SyncConfig{"WriteOnly": feeds, "default": {}} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net := memnet.New(memnet.Config{})
				a, b := startEmptied(t, net, "a"), loners(t, "b")[0]
				errs, _ := connect(t.Context(), a, sender, b, SyncConfig{ReadOnly: true}, 0)
				stillRunning(t, errs, 5*time.Minute)
				startSource(t, net)
				if err := errors.Join(result(t, errs, time.Minute), result(t, errs, time.Minute)); err != nil {
					t.Fatal(err)
				}
				if !has(&b.m, "k", "v")() {
					t.Error("the follower is in sync, but lacks the cluster's key")
				}
			})
		})
	}
}

// A two-way stream does not wait. It refills a node only if the other end has caught up.
func TestSyncRefills(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a, b := startEmptied(t, memnet.New(memnet.Config{}), "a"), startEmptied(t, memnet.New(memnet.Config{}), "b")
		source := startSource(t, memnet.New(memnet.Config{}))
		for _, other := range []*peer{b, source} {
			var header SyncHeader
			errs, _ := connect(t.Context(), a, SyncConfig{Header: func(h SyncHeader) error {
				header = h
				return nil
			}}, other, SyncConfig{}, 0)
			if err := errors.Join(result(t, errs, time.Minute), result(t, errs, time.Minute)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute) // virtual time
			if want := other == source; isSynced(a.Node) != want || header.CatchingUp == want {
				t.Errorf("after a stream to %s: synced = %t, want %t; header %+v", header.Node, isSynced(a.Node), want, header)
			}
		}
	})
}

func TestSyncRefillsFromDump(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a, source := startEmptied(t, memnet.New(memnet.Config{}), "a"), startSource(t, memnet.New(memnet.Config{}))
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		var dump bytes.Buffer
		err := errors.Join(source.Sync(ctx, &dump, SyncConfig{WriteOnly: true}), a.Sync(ctx, &dump, SyncConfig{ReadOnly: true}), a.Synced(ctx))
		if err != nil || !has(&a.m, "k", "v")() {
			t.Errorf("got %d keys and %v, want the dump's key", a.m.Len(), err)
		}
	})
}
