package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/logqueue"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// bulkKeys is the size of a state that takes many round trips to fetch with smallWindow.
const bulkKeys = 400

func smallWindow(c *Config) { c.Window, c.Budget, c.Flow = 8<<10, 8<<10, FlowOff }

// startWithBulk starts a node that has bulkKeys keys.
func startWithBulk(t *testing.T, net *memnet.Network, name string) *peer {
	t.Helper()
	p := startOn(t, net, name, smallWindow)
	for i := range bulkKeys {
		set(t, &p.m, fmt.Sprint(i), strings.Repeat("v", 2000))
	}
	return p
}

func slowNetwork(delay time.Duration) *memnet.Network {
	return memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: delay, Streams: true}})
}

// A node that loses its only source in the middle of a fetch has not caught up, and neither has a node that
// joins it later. Nothing presents their state as complete until the source is back.
func TestSourceIsLostDuringFetch(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := slowNetwork(10 * time.Millisecond)
		startWithBulk(t, net, "a")
		b := startOn(t, net, "b", smallWindow, func(c *Config) { c.Dir = t.TempDir() })
		atMarker := make(chan int, 1)
		go func() {
			keys := 0
			for c := range b.m.Watch(t.Context(), model.WatchConfig{State: true, StateEnd: true}) {
				if c.StateEnd {
					break
				}
				keys++
			}
			atMarker <- keys
		}()
		eventually(t, time.Second, "b has some keys", func() bool { return b.m.Len() > 0 })
		net.Partition([]string{"a"}, []string{"b", "c"})
		time.Sleep(time.Hour) // virtual time: a is removed
		c := startOn(t, net, "c", smallWindow)
		time.Sleep(time.Minute)
		if b.m.Len() == bulkKeys || c.m.Len() != b.m.Len() {
			t.Fatalf("b has %d keys and c has %d, want the same part of %d", b.m.Len(), c.m.Len(), bulkKeys)
		}
		if isSynced(b.Node) || isSynced(c.Node) || len(atMarker) > 0 {
			t.Errorf("b is synced: %t, c is synced: %t, the watch has its marker: %t", isSynced(b.Node), isSynced(c.Node), len(atMarker) > 0)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var backup bytes.Buffer
		if err := b.Backup(ctx, &backup); !errors.Is(err, context.DeadlineExceeded) || backup.Len() > 0 {
			t.Errorf("Backup wrote %d bytes and returned %v, want nothing and a timeout", backup.Len(), err)
		}

		net.Heal()
		for _, p := range []*peer{b, c} {
			if err := p.Synced(t.Context()); err != nil || p.m.Len() != bulkKeys {
				t.Errorf("%s: Synced returned %v with %d keys, want %d", p.cfg.Name, err, p.m.Len(), bulkKeys)
			}
		}
		if keys := <-atMarker; keys != bulkKeys {
			t.Errorf("the watch showed %d keys before its marker, want %d", keys, bulkKeys)
		}
		if err := b.Backup(t.Context(), io.Discard); err != nil {
			t.Error(err)
		}
	})
}

// Another synced member can finish a fetch whose source has crashed, and Retire ends the wait if there is none.
func TestFetchEndsWithoutItsSource(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := slowNetwork(10 * time.Millisecond)
		startWithBulk(t, net, "a")
		b := startOn(t, net, "b", smallWindow)
		if err := b.Synced(t.Context()); err != nil {
			t.Fatal(err)
		}
		c := startOn(t, net, "c", smallWindow)
		eventually(t, time.Second, "c has some keys", func() bool { return c.m.Len() > 0 })
		net.Crash("a")
		if err := c.Synced(t.Context()); err != nil || c.m.Len() != bulkKeys {
			t.Errorf("Synced returned %v with %d keys, want %d", err, c.m.Len(), bulkKeys)
		}

		d := startOn(t, net, "d", smallWindow)
		eventually(t, time.Second, "d has some keys", func() bool { return d.m.Len() > 0 })
		net.Crash("b")
		net.Crash("c")
		time.Sleep(time.Hour) // virtual time
		if isSynced(d.Node) {
			t.Fatalf("d is synced with %d of %d keys", d.m.Len(), bulkKeys)
		}
		for _, name := range []string{"b", "c"} {
			if err := d.Retire(t.Context(), name); err != nil {
				t.Fatal(err)
			}
		}
		eventually(t, time.Minute, "d is synced", func() bool { return isSynced(d.Node) })
	})
}

// New nodes that hear only each other have not caught up while a member is silent.
func TestSilentMemberHasTheState(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{DetectAfter: time.Hour})
		a := startOn(t, net, "a")
		set(t, &a.m, "k", "v")
		var young []*peer
		for _, name := range []string{"b", "c"} {
			net.SetLink("a", name, memnet.Faults{Loss: 1, Streams: true})
			young = append(young, startOn(t, net, name))
		}
		time.Sleep(time.Minute) // virtual time
		for _, p := range young {
			if isSynced(p.Node) {
				t.Errorf("%s is synced with %d keys", p.cfg.Name, p.m.Len())
			}
			net.ResetLink("a", p.cfg.Name)
		}
		for _, p := range young {
			if err := p.Synced(t.Context()); err != nil || p.m.Len() != 1 {
				t.Errorf("%s: Synced returned %v with %d keys, want 1", p.cfg.Name, err, p.m.Len())
			}
		}
	})
}

// seeded is a transport with a seed that may not have answered.
type seeded struct {
	*memnet.Endpoint
	missing *atomic.Bool
}

func (s seeded) MissesSeeds() bool { return s.missing.Load() }

// startSeeded starts a node that has seeds, and waits an hour for them.
func startSeeded(t *testing.T, net *memnet.Network, name string, missing *atomic.Bool) *Node {
	t.Helper()
	endpoint, err := net.Join(name)
	if err != nil {
		t.Fatal(err)
	}
	// Start would reject Join together with Transport.
	cfg := Config{Name: name, Transport: seeded{endpoint, missing}, Join: []string{"seed"}, JoinTimeout: time.Hour}
	n, err := start(t.Context(), cfg.withDefaults(), logqueue.New(nil))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() })
	return n
}

// When a whole cluster starts, no node is synced at first. The nodes wait for seeds that have not answered,
// for at most JoinTimeout.
func TestWholeClusterStarts(t *testing.T) {
	for _, tt := range []struct {
		name        string
		nodes       int
		missing     bool
		least, most time.Duration
	}{
		{"three nodes", 3, false, 0, time.Second},
		{"forty nodes", 40, false, 0, time.Second},
		{"a seed is missing", 3, true, time.Hour, time.Hour + time.Second},
		{"alone", 1, true, time.Hour, time.Hour},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net, begin := slowNetwork(time.Millisecond), time.Now()
				var missing atomic.Bool
				missing.Store(tt.missing)
				var wg sync.WaitGroup
				for i := range tt.nodes {
					n := startSeeded(t, net, fmt.Sprint("n", i), &missing)
					wg.Go(func() {
						err := n.Synced(t.Context())
						if d := time.Since(begin); err != nil || d < tt.least || d > tt.most {
							t.Errorf("Synced returned %v after %v, want nil after %v to %v", err, d, tt.least, tt.most)
						}
					})
				}
				wg.Wait()
			})
		})
	}
}

// A watch that waits for the node to catch up ends without a marker when its model is detached, or when the
// node closes.
func TestWatchEndsBeforeSynced(t *testing.T) {
	for _, end := range []func(*Node) error{(*Node).Close, func(n *Node) error { return n.Detach("s") }} {
		bubble.Test(t, func(t *testing.T) {
			n := startSeeded(t, memnet.New(memnet.Config{}), "n", new(atomic.Bool))
			var s model.Set[string]
			attach(t, n, "s", &s)
			time.AfterFunc(time.Minute, func() {
				if err := end(n); err != nil {
					t.Error(err)
				}
			})
			for c := range s.Watch(t.Context(), model.WatchConfig{State: true, StateEnd: true}) {
				t.Errorf("the watch yields %+v", c)
			}
		})
	}
}
