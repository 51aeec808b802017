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
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A node that only takes gets all at once, and gives nothing: nobody at the other end learns that it
// has written. Deletes are collected at both ends.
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
			t.Errorf("in sync, and b has %d keys", b.Map.Len())
		}
		a.Set(t, "k", "new")
		fixture.Eventually(t, 50*time.Millisecond, "b has it", b.Has("k", "new"))
		a.Delete(t, "k", "8")
		fixture.Eventually(t, 50*time.Millisecond, "it is deleted there", b.Has("k", ""))
		fixture.Eventually(t, 10*time.Second, "a collects", func() bool { return tombstones(a) == 0 })
		fixture.Eventually(t, 10*time.Second, "b collects", func() bool { return tombstones(b) == 0 })
		time.Sleep(time.Minute)
		if a.Map.Len() != 1999 || !a.Has("7", "v")() || a.Status().Vector.Version(b.Status().Self) != 0 || a.Status().Pending > 0 {
			t.Errorf("a knows of what b has: %+v", a.Status())
		}
		fixture.CheckInvariants(t, a, b)
		if !a.Status().Clean || !b.Status().Clean {
			t.Errorf("clean: %t and %t", a.Status().Clean, b.Status().Clean)
		}
		end()
	})
}

// A cluster that follows another one, with long pauses, loses what is deleted there, and keeps what it
// has written. What it has deleted itself does not come back, though the other cluster still has it.
func TestSyncOneWayAfterLongPause(t *testing.T) {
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
			fixture.Eventually(t, time.Second, "c has all", fixture.Agree(a, c))
			end := startOneWay(t, a, b)
			last.Set(t, "own", "v")
			fixture.Eventually(t, time.Second, "all of b's have all", func() bool { return last.Map.Len() == 101 && fixture.Agree(all...)() })
			last.Delete(t, "3")
			time.Sleep(time.Minute) // who can collects
			end()
			for i := range 10 {
				c.Delete(t, fmt.Sprint(50+i))
			}
			fixture.Eventually(t, time.Minute, "that is collected", func() bool { return tombstones(a, c) == 0 })
			time.Sleep(10 * removeSoon)
			end = startOneWay(t, a, b)
			right := func() bool { return last.Map.Len() == 90 && last.Status().Clean && fixture.Agree(all...)() }
			fixture.Eventually(t, 10*time.Second, "all of b's have what is left", right)
			time.Sleep(time.Minute)
			if !right() || !last.Has("3", "")() || !last.Has("50", "")() || a.Map.Len() != 90 || !a.Has("3", "v")() {
				t.Errorf("%d followers: a has %d keys, they have %d", followers, a.Map.Len(), last.Map.Len())
			}
			fixture.CheckInvariants(t, a, b, last)
			end()
		})
	}
}

// Whatever the two ends choose, both find out what goes where, or that it does not fit.
func TestSyncModePairs(t *testing.T) {
	const (
		both  = ""
		waits = "deadline exceeded" // neither has anything to say to the other one, or goes on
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
					t.Errorf("a has b's: %t, want %t; b has a's: %t, want %t", gotA, tt.aGets, gotB, tt.bGets)
				}
			})
		})
	}
}

// Members share everything: between them a stream cannot go one way only, nor go on so when one joins.
func TestSyncOneWayBetweenMembers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, network, "a", collectSoon), fixture.Start(t, network, "b", collectSoon)
		a.Set(t, "k", "v")
		fixture.Eventually(t, time.Second, "b has it", b.Has("k", "v"))
		try := func() {
			t.Helper()
			errs, _ := connect(t.Context(), a, feedConfig, b, followConfig, 0)
			for range 2 {
				if err := <-errs; err == nil || !strings.Contains(err.Error(), "is a member") {
					t.Errorf("got %v", err)
				}
			}
		}
		try()
		network.Partition([]string{"a"}, []string{"b"})
		fixture.Eventually(t, time.Minute, "they have lost each other", func() bool { return a.Status().Peers+b.Status().Peers == 0 })
		time.AfterFunc(time.Minute, func() { network.Partition() })
		try()
		b.Set(t, "k", "w")
		fixture.Eventually(t, time.Second, "a has it", a.Has("k", "w"))
	})
}
