//go:build long || race

package virtual

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A follower receives updates at once and sends none, so its upstream never learns of its writes.
// Both ends collect tombstones.
func TestSyncOneWay(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := startSeparate(t, "a", "b")
		a, b := all[0], all[1]
		for i := range 2000 {
			a.Set(t, fmt.Sprint(i), "v")
		}
		time.Sleep(time.Second)
		b.Set(t, "own", "v")
		b.Set(t, "7", "b's")
		end := startOneWay(t, a, b)
		if b.Map.Len() != 2001 || !b.Has("7", "b's")() {
			t.Errorf("b is in sync with %d keys, want 2001 including its own writes", b.Map.Len())
		}
		a.Set(t, "k", "new")
		fixture.Eventually(t, 50*time.Millisecond, "b has the write", b.Has("k", "new"))
		a.Delete(t, "k", "8")
		fixture.Eventually(t, 50*time.Millisecond, "b has the delete", b.Has("k", ""))
		fixture.Eventually(t, 10*time.Second, "a collects", func() bool { return tombstones(a) == 0 })
		fixture.Eventually(t, 10*time.Second, "b collects", func() bool { return tombstones(b) == 0 })
		time.Sleep(time.Minute)
		if a.Map.Len() != 1999 || !a.Has("7", "v")() || a.Status().Vector.Version(b.Status().Self) != 0 || a.Status().Pending > 0 {
			t.Errorf("a has learned of writes on b: %+v", a.Status())
		}
		fixture.CheckInvariants(t, a, b)
		if !a.Status().Clean || !b.Status().Clean {
			t.Errorf("Clean = %t on a and %t on b, want both", a.Status().Clean, b.Status().Clean)
		}
		end()
	})
}

// A cluster follows another one with long pauses. It applies the upstream's deletes and keeps its
// own writes. A key that it deleted does not return, although the upstream still has it.
func TestSyncOneWayAfterLongPause(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, followers := range []int{1, 2, 3} {
		bubble.Test(t, func(t *testing.T) {
			here, there := memnet.New(memnet.Config{}), memnet.New(memnet.Config{})
			a, c := fixture.Start(t, here, "a", collectSoon), fixture.Start(t, here, "c", collectSoon)
			all, private := make([]*fixture.Node, followers), make([]model.Map[string], followers)
			for i := range all {
				all[i] = fixture.Start(t, there, fmt.Sprint("b", i), collectSoon)
				fixture.Must(t, all[i].Attach("t", &private[i]))
			}
			b, last := all[0], all[followers-1]
			fixture.Must(t, private[0].Set(t.Context(), "k", "v"))
			for i := range 100 {
				a.Set(t, fmt.Sprint(i), "v")
			}
			fixture.Eventually(t, time.Second, "c has all keys", fixture.Agree(a, c))
			end := startOneWay(t, a, b)
			last.Set(t, "own", "v")
			fixture.Eventually(t, time.Second, "all followers have all keys", func() bool { return last.Map.Len() == 101 && fixture.Agree(all...)() })
			last.Delete(t, "3")
			time.Sleep(time.Minute) // time for collection
			end()
			for i := range 10 {
				c.Delete(t, fmt.Sprint(50+i))
			}
			fixture.Eventually(t, time.Minute, "the upstream has collected the tombstones", func() bool { return tombstones(a, c) == 0 })
			time.Sleep(10 * removeSoon)
			end = startOneWay(t, a, b)
			right := func() bool { return last.Map.Len() == 90 && last.Status().Clean && fixture.Agree(all...)() }
			fixture.Eventually(t, 10*time.Second, "all followers have the remaining keys", right)
			time.Sleep(time.Minute)
			if !right() || !last.Has("3", "")() || !last.Has("50", "")() || a.Map.Len() != 90 || !a.Has("3", "v")() {
				t.Errorf("%d followers: a has %d keys and the followers have %d, want 90 each, with key 3 only on a", followers, a.Map.Len(), last.Map.Len())
			}
			fixture.CheckInvariants(t, a, b, last)
			end()
		})
	}
}

// For every pair of modes, both ends agree on the direction of the data, or fail.
func TestSyncModePairs(t *testing.T) {
	const (
		waits = "deadline exceeded" // the stream is live, or neither end talks to the other
		dump  = "it is a dump"
		shut  = "closed pipe"
		read  = "both ends are ReadOnly"
		write = "both ends are WriteOnly"
	)
	finite, live, reads, writes := gossip.SyncConfig{}, gossip.SyncConfig{Live: true}, gossip.SyncConfig{ReadOnly: true}, gossip.SyncConfig{WriteOnly: true}
	for _, tt := range []struct {
		name       string
		a, b       gossip.SyncConfig
		aGets      bool
		bGets      bool
		errA, errB string
	}{
		{"finite, finite", finite, finite, true, true, "", ""},
		{"finite, Live", finite, live, true, true, "", ""},
		{"finite, ReadOnly", finite, reads, false, true, "", ""},
		{"finite, ReadOnly and Live", finite, followConfig, false, true, "", ""},
		{"finite, WriteOnly", finite, writes, false, false, dump, shut},
		{"finite, WriteOnly and Live", finite, feedConfig, true, false, "", ""},
		{"Live, Live", live, live, true, true, waits, waits},
		{"Live, ReadOnly", live, reads, false, true, "", ""},
		{"Live, ReadOnly and Live", live, followConfig, false, true, waits, waits},
		{"Live, WriteOnly", live, writes, false, false, dump, shut},
		{"Live, WriteOnly and Live", live, feedConfig, true, false, waits, waits},
		{"ReadOnly, ReadOnly", reads, reads, false, false, waits, waits},
		{"ReadOnly, ReadOnly and Live", reads, followConfig, false, false, read, read},
		{"ReadOnly, WriteOnly", reads, writes, true, false, "", ""},
		{"ReadOnly, WriteOnly and Live", reads, feedConfig, true, false, "", ""},
		{"ReadOnly and Live, ReadOnly and Live", followConfig, followConfig, false, false, read, read},
		{"ReadOnly and Live, WriteOnly", followConfig, writes, false, false, dump, shut},
		{"ReadOnly and Live, WriteOnly and Live", followConfig, feedConfig, true, false, waits, waits},
		{"WriteOnly, WriteOnly", writes, writes, false, false, waits, waits},
		{"WriteOnly, WriteOnly and Live", writes, feedConfig, false, false, shut, dump},
		{"WriteOnly and Live, WriteOnly and Live", feedConfig, feedConfig, false, false, write, write},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				all := startSeparate(t, "a", "b")
				a, b := all[0], all[1]
				a.Set(t, "a", "v")
				b.Set(t, "b", "v")
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				here, there := net.Pipe()
				errA, errB := make(chan error, 1), make(chan error, 1)
				go func() { errA <- a.Sync(ctx, here, tt.a) }()
				go func() { errB <- b.Sync(ctx, there, tt.b) }()
				for _, end := range []struct {
					name string
					got  error
					want string
				}{{"a", <-errA, tt.errA}, {"b", <-errB, tt.errB}} {
					if (end.got == nil) != (end.want == "") || end.got != nil && !strings.Contains(end.got.Error(), end.want) {
						t.Errorf("%s got %v, want %q", end.name, end.got, end.want)
					}
				}
				if gotA, gotB := a.Has("b", "v")(), b.Has("a", "v")(); gotA != tt.aGets || gotB != tt.bGets {
					t.Errorf("a has the key of b: %t, want %t; b has the key of a: %t, want %t", gotA, tt.aGets, gotB, tt.bGets)
				}
			})
		})
	}
}

// Members share all updates, so a one-way stream between them fails. It also fails when its ends
// become members later.
func TestSyncOneWayBetweenMembers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, network, "a", collectSoon), fixture.Start(t, network, "b", collectSoon)
		a.Set(t, "k", "v")
		fixture.Eventually(t, time.Second, "b has the write", b.Has("k", "v"))
		try := func() {
			t.Helper()
			errs, _ := connect(t.Context(), a, feedConfig, b, followConfig, 0)
			for range 2 {
				if err := <-errs; err == nil || !strings.Contains(err.Error(), "is a member") {
					t.Errorf("Sync = %v, want an error that the other end is a member", err)
				}
			}
		}
		try()
		network.Partition([]string{"a"}, []string{"b"})
		fixture.Eventually(t, time.Minute, "the nodes have lost each other", func() bool { return a.Status().Peers+b.Status().Peers == 0 })
		time.AfterFunc(time.Minute, func() { network.Partition() })
		try()
		b.Set(t, "k", "w")
		fixture.Eventually(t, time.Second, "a has the write", a.Has("k", "w"))
	})
}
