//go:build long || race

package virtual

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

var (
	feedConfig   = gossip.SyncConfig{WriteOnly: true, Live: true}
	followConfig = gossip.SyncConfig{ReadOnly: true, Live: true}
)

// collectSoon makes a node collect tombstones and remove failed members soon.
func collectSoon(c *gossip.Config) { c.ReportInterval, c.RemoveAfter = time.Second, removeSoon }

const removeSoon = 10 * time.Second

// startSeparate starts nodes that have no network in common.
func startSeparate(t *testing.T, names ...string) []*fixture.Node {
	t.Helper()
	all := make([]*fixture.Node, len(names))
	for i, name := range names {
		all[i] = fixture.StartAlone(t, name, func(c *gossip.Config) { c.ReportInterval, c.RemoveAfter = time.Second, time.Minute })
	}
	return all
}

// syncBoth is like connect, with the same options at both ends and no limit on the rate.
func syncBoth(ctx context.Context, a, b *fixture.Node, cfg gossip.SyncConfig) (errs <-chan error, cut func()) {
	return connect(ctx, a, cfg, b, cfg, 0)
}

// connect starts a Sync at each end of a pipe. If perSecond is positive, b reads at most that many
// bytes per second. It returns a channel with both results, and a function that cuts the pipe.
func connect(ctx context.Context, a *fixture.Node, cfgA gossip.SyncConfig, b *fixture.Node, cfgB gossip.SyncConfig, perSecond int) (errs <-chan error, cut func()) {
	here, there := net.Pipe()
	end := there
	if perSecond > 0 {
		end = slowReader{there, perSecond}
	}
	all := make(chan error, 2)
	go func() { all <- a.Sync(ctx, here, cfgA) }()
	go func() { all <- b.Sync(ctx, end, cfgB) }()
	return all, func() { _, _ = here.Close(), there.Close() }
}

// slowReader limits the rate at which a connection is read.
type slowReader struct {
	net.Conn
	perSecond int
}

func (s slowReader) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b[:min(len(b), s.perSecond/10)])
	time.Sleep(time.Second / 10)
	return n, err
}

// awaitSync waits until both ends of a Sync have returned, and reports their errors.
func awaitSync(t *testing.T, errs <-chan error) {
	t.Helper()
	for range 2 {
		if err := <-errs; err != nil {
			t.Error(err)
		}
	}
}

// awaitCanceled is like awaitSync, but accepts context.Canceled.
func awaitCanceled(t *testing.T, errs <-chan error) {
	t.Helper()
	for range 2 {
		if err := <-errs; err != nil && !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	}
}

// startOneWay starts a live one-way Sync, and waits until the follower is in sync. It returns a
// function that stops the stream.
func startOneWay(t *testing.T, from, to *fixture.Node) (end func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	synced := make(chan bool)
	cfg := followConfig
	cfg.InSync = func() { close(synced) }
	errs, _ := connect(ctx, from, feedConfig, to, cfg, 0)
	select {
	case <-synced:
	case <-time.After(time.Minute):
		t.Fatal("InSync was not called within a minute")
	}
	return func() {
		cancel()
		awaitCanceled(t, errs)
	}
}

// Two nodes with no network in common exchange their data over a pipe.
func TestSync(t *testing.T) {
	for _, how := range []fixture.Option{func(*gossip.Config) {}, func(c *gossip.Config) { c.RoundsOnly = true }, func(c *gossip.Config) { c.Flow = gossip.FlowAIMD }} {
		testSync(t, how)
	}
}

func testSync(t *testing.T, how fixture.Option) {
	bubble.Test(t, func(t *testing.T) {
		a, b := fixture.StartAlone(t, "a", how), fixture.StartAlone(t, "b", how)
		for i := range 5000 {
			a.Set(t, fmt.Sprint("a", i), strings.Repeat("v", 100))
		}
		b.Set(t, "b", "v")
		b.Delete(t, "b")
		b.Set(t, "c", "v")
		begin := time.Now()
		errs, _ := syncBoth(t.Context(), a, b, gossip.SyncConfig{})
		awaitSync(t, errs)
		if took := time.Since(begin); took > time.Second {
			t.Errorf("Sync took %v, want at most 1s", took)
		}
		if !fixture.Agree(a, b)() || a.Map.Len() != 5001 {
			t.Errorf("the nodes do not agree on 5001 keys: %+v, %+v", a.Status(), b.Status())
		}
		fixture.CheckInvariants(t, a, b)
	})
}

// With Live, writes reach the other end at once, until one end cancels.
func TestSyncLive(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := startSeparate(t, "a", "b")
		a, b := all[0], all[1]
		a.Set(t, "old", "v")
		ctx, cancel := context.WithCancel(t.Context())
		here, there := net.Pipe()
		errA, errB, synced := make(chan error, 1), make(chan error, 1), make(chan bool)
		go func() { errA <- a.Sync(ctx, here, gossip.SyncConfig{Live: true, InSync: func() { close(synced) }}) }()
		go func() { errB <- b.Sync(t.Context(), there, gossip.SyncConfig{Live: true}) }()
		<-synced
		if !b.Has("old", "v")() {
			t.Error("InSync was called before b had the key of a")
		}
		a.Set(t, "k", "from a")
		fixture.Eventually(t, 50*time.Millisecond, "b has the write", b.Has("k", "from a"))
		b.Set(t, "k", "from b")
		fixture.Eventually(t, 50*time.Millisecond, "a has the write", a.Has("k", "from b"))
		a.Delete(t, "k")
		fixture.Eventually(t, 50*time.Millisecond, "b has the delete", b.Has("k", ""))
		fixture.Eventually(t, 10*time.Second, "the tombstone is collected", func() bool {
			return a.Status().Spaces[0].Tombstones+b.Status().Spaces[0].Tombstones == 0
		})
		cancel()
		if err := <-errA; !errors.Is(err, context.Canceled) {
			t.Errorf("Sync on the canceled end = %v, want context.Canceled", err)
		}
		if err := <-errB; err != nil {
			t.Errorf("Sync on the other end = %v, want nil", err)
		}
	})
}

// A stream peer that is absent for a long time keeps its own writes, and drops the keys that the
// cluster deleted. Neither its absence nor its stream blocks collection.
func TestSyncAfterLongAbsence(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		start := func(name string) *fixture.Node { return fixture.Start(t, net, name, collectSoon, fixture.NoReserve) }
		a, b, c := start("a"), start("b"), start("c")
		away := fixture.StartAlone(t, "away", collectSoon)
		away.Set(t, "its", "v")
		a.Set(t, "deleted", "v")
		fixture.Eventually(t, time.Second, "all members have the key", fixture.Agree(a, b, c))
		errs, _ := syncBoth(t.Context(), b, away, gossip.SyncConfig{})
		awaitSync(t, errs)
		fixture.Eventually(t, 10*time.Second, "both sides have both keys", func() bool { return c.Has("its", "v")() && away.Has("deleted", "v")() })

		c.Delete(t, "deleted", "its")
		away.Set(t, "its too", "v")
		fixture.Eventually(t, time.Minute, "the cluster has collected the tombstones", func() bool { return tombstones(a, b, c) == 0 })
		time.Sleep(100 * removeSoon) // until the cluster has removed the stream peer

		ctx, cancel := context.WithCancel(t.Context())
		errs, _ = syncBoth(ctx, a, away, gossip.SyncConfig{Live: true})
		fixture.Eventually(t, 10*time.Second, "all nodes agree", fixture.Agree(a, b, c, away))
		for _, p := range []*fixture.Node{a, b, c, away} {
			if !p.Has("deleted", "")() || !p.Has("its", "")() || !p.Has("its too", "v")() {
				t.Errorf("%s shows %v, want only the key \"its too\"", p.Name, maps.Collect(p.Map.All()))
			}
		}
		away.Delete(t, "its too")
		fixture.Eventually(t, time.Minute, "all have collected, while the stream is open", func() bool { return tombstones(a, b, c, away) == 0 && c.Map.Len() == 0 })
		cancel()
		<-errs
		<-errs
	})
}

// Two members can collect although their stream peers outnumber them, if they retire each peer
// after its visit. A peer that returns keeps its own writes, and drops the deleted keys.
func TestSyncVisitors(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, net, "a", collectSoon), fixture.Start(t, net, "b", collectSoon)
		visitors := startSeparate(t, "v0", "v1", "v2", "v3")
		visit := func(v *fixture.Node) {
			errs, _ := syncBoth(t.Context(), a, v, gossip.SyncConfig{})
			awaitSync(t, errs)
			if err := a.Retire(t.Context(), v.Name); err != nil {
				t.Error(err)
			}
		}
		a.Set(t, "old", "v")
		for _, v := range visitors {
			v.Set(t, v.Name, "v")
			visit(v)
		}
		fixture.Eventually(t, time.Minute, "b has all keys", fixture.Agree(a, b))
		b.Delete(t, "old", "v0")
		fixture.Eventually(t, time.Minute, "the tombstones are collected", func() bool { return tombstones(a, b) == 0 })
		time.Sleep(10 * removeSoon)
		for _, v := range visitors {
			v.Set(t, "new "+v.Name, "v")
			visit(v)
			if !v.Has("old", "")() || !v.Has("v0", "")() || !v.Has("v1", "v")() {
				t.Errorf("%s has a deleted key, or lacks v1", v.Name)
			}
		}
		fixture.Eventually(t, time.Minute, "b has all keys", fixture.Agree(a, b))
		if b.Map.Len() != 3+len(visitors) {
			t.Errorf("b has %d keys, want %d", b.Map.Len(), 3+len(visitors))
		}
	})
}

// A stream between members of one cluster is a fallback, which carries updates while their network
// does not.
func TestSyncBetweenMembers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, net, "a", collectSoon), fixture.Start(t, net, "b", collectSoon)
		a.Set(t, "k", "v")
		ctx, cancel := context.WithCancel(t.Context())
		errs, _ := syncBoth(ctx, a, b, gossip.SyncConfig{Live: true})
		fixture.Eventually(t, time.Second, "b has the write", b.Has("k", "v"))
		net.Partition([]string{"a"}, []string{"b"})
		a.Set(t, "k", "w")
		fixture.Eventually(t, time.Minute, "b has the write over the stream", b.Has("k", "w"))
		time.Sleep(time.Minute) // each direction opens with an exchange of its own
		b.Set(t, "k", "x")
		fixture.Eventually(t, 50*time.Millisecond, "a has the write at once", a.Has("k", "x"))
		net.Partition()
		time.Sleep(time.Minute)
		b.Set(t, "k", "y")
		fixture.Eventually(t, 50*time.Millisecond, "a has the write at once over the network", a.Has("k", "y"))
		cancel()
		awaitCanceled(t, errs)
	})
}

// Sync fails between clusters that each have a node of the same name, and if one end rejects the
// other's header.
func TestSyncRefused(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		here, there := memnet.New(memnet.Config{}), memnet.New(memnet.Config{})
		a, same := fixture.Start(t, here, "a"), fixture.Start(t, here, "same")
		time.Sleep(time.Second) // so that the two nodes named "same" have different epochs
		b, other := fixture.Start(t, there, "b"), fixture.Start(t, there, "same")
		same.Set(t, "k", "v")
		other.Set(t, "k", "w")
		fixture.Eventually(t, time.Minute, "each cluster has its own write", func() bool { return a.Has("k", "v")() && b.Has("k", "w")() })
		errs, _ := syncBoth(t.Context(), a, b, gossip.SyncConfig{})
		for range 2 {
			if err := <-errs; !errors.Is(err, gossip.ErrNameTaken) {
				t.Errorf("got %v, want ErrNameTaken", err)
			}
		}
		c := fixture.StartAlone(t, "c")
		stranger := errors.New("a stranger")
		errs, _ = syncBoth(t.Context(), a, c, gossip.SyncConfig{Metadata: []byte("password"), Header: func(h gossip.SyncHeader) error {
			if string(h.Metadata) != "password" || h.Node == "c" {
				return stranger
			}
			return nil
		}})
		first, second := <-errs, <-errs
		if !errors.Is(errors.Join(first, second), stranger) || first == nil || second == nil {
			t.Errorf("Sync = %v and %v, want errors at both ends, one of them from the callback", first, second)
		}
		if c.Map.Len() > 0 {
			t.Error("c received keys although it was rejected")
		}
	})
}

func TestSyncConfig(t *testing.T) {
	header := func(gossip.SyncHeader) error { return nil }
	for field, cfg := range map[string]gossip.SyncConfig{
		"ReadOnly": {ReadOnly: true, WriteOnly: true}, "InSync": {WriteOnly: true, InSync: func() {}},
		"Header": {WriteOnly: true, Header: header}, "Metadata": {Metadata: make([]byte, 64<<10+1)},
	} {
		want := "gossip: SyncConfig." + field + ": "
		if err := cfg.Validate(); err == nil || err.Error()[:len(want)] != want {
			t.Errorf("%+v: got %v, want %s…", cfg, err, want)
		}
	}
}

// One cluster reads a dump of another, and both then delete keys and collect. A two-way Sync does
// not bring back any of those keys.
func TestSyncAfterBothHaveCollected(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, size := range []int{1, 3} {
		for _, there := range []int{1, 2, 3} {
			t.Run(fmt.Sprint(size, " and ", there), func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					here, other := memnet.New(memnet.Config{}), memnet.New(memnet.Config{})
					var all []*fixture.Node
					for i := range size {
						all = append(all, fixture.Start(t, here, fmt.Sprint("a", i), collectSoon))
					}
					for i := range there {
						all = append(all, fixture.Start(t, other, fmt.Sprint("b", i), collectSoon))
					}
					a, b, c := all[0], all[size], all[size+there-1]
					for i := range 100 {
						a.Set(t, fmt.Sprint(i), "v")
					}
					fixture.Eventually(t, time.Minute, "a's cluster agrees", fixture.Agree(all[:size]...))
					var file bytes.Buffer
					fixture.Must(t, errors.Join(a.Sync(t.Context(), &file, gossip.SyncConfig{WriteOnly: true}), b.Sync(t.Context(), &file, gossip.SyncConfig{ReadOnly: true})))
					c.Set(t, "own", "v")
					fixture.Eventually(t, time.Minute, "c has all keys", fixture.HaveLen(101, c))
					c.Delete(t, "3")
					for i := range 10 {
						all[size-1].Delete(t, fmt.Sprint(50+i))
					}
					time.Sleep(3 * removeSoon) // time for collection
					ctx, cancel := context.WithCancel(t.Context())
					errs, _ := syncBoth(ctx, a, b, gossip.SyncConfig{Live: true})
					begin := time.Now()
					for time.Since(begin) < time.Minute && !(fixture.Agree(all...)() && a.Map.Len() == 90) {
						time.Sleep(100 * time.Millisecond)
					}
					if took := time.Since(begin); took >= time.Minute {
						t.Errorf("after %v a has %d keys and c %d, want 90", took, a.Map.Len(), c.Map.Len())
					}
					cancel()
					awaitCanceled(t, errs)
				})
			})
		}
	}
}

// startEmptied starts a node whose damaged store was set aside, so that it cannot catch up alone.
func startEmptied(t *testing.T, net *memnet.Network, name string) *fixture.Node {
	t.Helper()
	dir := t.TempDir()
	refill := func(c *gossip.Config) { c.Dir, c.Refill = dir, true }
	p := fixture.StartAlone(t, name, refill)
	p.Set(t, "lost", "v")
	fixture.Must(t, p.Close())
	snapshots, err := filepath.Glob(filepath.Join(dir, "snap-*"))
	fixture.Must(t, err)
	flipBit(t, snapshots[0], 100)
	return fixture.Start(t, net, name, refill)
}

// startSource starts a node that has the key "k".
func startSource(t *testing.T, net *memnet.Network) *fixture.Node {
	t.Helper()
	dir := t.TempDir()
	p := fixture.StartAlone(t, "source", fixture.Dir(dir))
	p.Set(t, "k", "v")
	fixture.Must(t, p.Close())
	return fixture.Start(t, net, "source", fixture.Dir(dir))
}

func TestSyncSenderWaitsUntilCaughtUp(t *testing.T) {
	for name, sender := range map[string]gossip.SyncConfig{"WriteOnly": feedConfig, "default": {}} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net := memnet.New(memnet.Config{})
				a, b := startEmptied(t, net, "a"), startSeparate(t, "b")[0]
				errs, _ := connect(t.Context(), a, sender, b, gossip.SyncConfig{ReadOnly: true}, 0)
				stillRunning(t, errs, 5*time.Minute)
				startSource(t, net)
				fixture.Must(t, errors.Join(awaitResult(t, errs, time.Minute), awaitResult(t, errs, time.Minute)))
				if !b.Has("k", "v")() {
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
		for _, other := range []*fixture.Node{b, source} {
			var header gossip.SyncHeader
			errs, _ := connect(t.Context(), a, gossip.SyncConfig{Header: func(h gossip.SyncHeader) error {
				header = h
				return nil
			}}, other, gossip.SyncConfig{}, 0)
			fixture.Must(t, errors.Join(awaitResult(t, errs, time.Minute), awaitResult(t, errs, time.Minute)))
			time.Sleep(time.Minute)
			if want := other == source; a.Status().Synced != want || header.CatchingUp == want {
				t.Errorf("after a stream to %s: synced = %t, want %t; header %+v", header.Node, a.Status().Synced, want, header)
			}
		}
	})
}
