package gossip

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A node that only takes gets all at once, and gives nothing: nobody at the other end learns that it
// has written. Deletes are collected at both ends.
func TestSyncOneWay(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := loners(t, "a", "b")
		a, b := all[0], all[1]
		for i := range 2000 {
			set(t, &a.m, fmt.Sprint(i), "v")
		}
		time.Sleep(time.Second) // virtual time
		set(t, &b.m, "own", "v")
		set(t, &b.m, "7", "b's")
		end := oneWay(t, a, b)
		if b.m.Len() != 2001 || !has(&b.m, "7", "b's")() {
			t.Errorf("in sync, and b has %d keys", b.m.Len())
		}
		set(t, &a.m, "k", "new")
		eventually(t, 50*time.Millisecond, "b has it", has(&b.m, "k", "new"))
		remove(t, &a.m, "k", "8")
		eventually(t, 50*time.Millisecond, "it is deleted there", has(&b.m, "k", ""))
		eventually(t, 10*time.Second, "a collects", func() bool { return dead(a) == 0 })
		eventually(t, 10*time.Second, "b collects", func() bool { return dead(b) == 0 })
		time.Sleep(time.Minute) // virtual time
		if a.m.Len() != 1999 || !has(&a.m, "7", "v")() || a.Status().Vector.Version(b.Status().Self) != 0 || a.Status().Pending > 0 {
			t.Errorf("a knows of what b has: %+v", a.Status())
		}
		if err := errors.Join(a.check(), b.check()); err != nil || !a.Status().Clean || !b.Status().Clean {
			t.Errorf("%v; clean: %t and %t", err, a.Status().Clean, b.Status().Clean)
		}
		end()
	})
}

// A cluster that follows another one, with long pauses, loses what is deleted there, and keeps what it
// has written. What it has deleted itself does not come back, though the other cluster still has it.
func TestSyncOneWayAfterLong(t *testing.T) {
	for _, followers := range []int{1, 2, 3} {
		bubble.Test(t, func(t *testing.T) {
			here, there := memnet.New(memnet.Config{}), memnet.New(memnet.Config{})
			a, c := startOn(t, here, "a", quick), startOn(t, here, "c", quick)
			all, private := make([]*peer, followers), make([]model.Map[string], followers)
			for i := range all {
				all[i] = startOn(t, there, fmt.Sprint("b", i), quick)
				attach(t, all[i].Node, "t", &private[i])
			}
			b, last := all[0], all[followers-1]
			set(t, &private[0], "k", "v")
			for i := range 100 {
				set(t, &a.m, fmt.Sprint(i), "v")
			}
			eventually(t, time.Second, "c has all", agree(a, c))
			end := oneWay(t, a, b)
			set(t, &last.m, "own", "v")
			eventually(t, time.Second, "all of b's have all", func() bool { return last.m.Len() == 101 && agree(all...)() })
			remove(t, &last.m, "3")
			time.Sleep(time.Minute) // virtual time: who can collects
			end()
			for i := range 10 {
				remove(t, &c.m, fmt.Sprint(50+i))
			}
			eventually(t, time.Minute, "that is collected", func() bool { return dead(a, c) == 0 })
			time.Sleep(10 * quickAway) // virtual time
			end = oneWay(t, a, b)
			right := func() bool { return last.m.Len() == 90 && last.Status().Clean && agree(all...)() }
			eventually(t, 10*time.Second, "all of b's have what is left", right)
			time.Sleep(time.Minute) // virtual time
			if !right() || !has(&last.m, "3", "")() || !has(&last.m, "50", "")() || a.m.Len() != 90 || !has(&a.m, "3", "v")() {
				t.Errorf("%d followers: a has %d keys, they have %d", followers, a.m.Len(), last.m.Len())
			}
			if err := errors.Join(a.check(), b.check(), last.check()); err != nil {
				t.Error(err)
			}
			end()
		})
	}
}

// Whatever the two ends choose, both find out what goes where, or that it does not fit.
func TestSyncWays(t *testing.T) {
	const (
		both  = ""
		waits = "deadline exceeded" // neither has anything to say to the other one, or goes on
		dump  = "it is a dump"
		shut  = "closed pipe"
		read  = "both ends are ReadOnly"
		write = "both ends are WriteOnly"
	)
	finite, live, reads, writes := SyncConfig{}, SyncConfig{Live: true}, SyncConfig{ReadOnly: true}, SyncConfig{WriteOnly: true}
	for _, tt := range []struct {
		name       string
		a, b       SyncConfig
		aGets      bool
		bGets      bool
		errA, errB string
	}{
		{"finite, finite", finite, finite, true, true, "", ""},
		{"finite, Live", finite, live, true, true, "", ""},
		{"finite, ReadOnly", finite, reads, false, true, "", ""},
		{"finite, ReadOnly and Live", finite, follows, false, true, "", ""},
		{"finite, WriteOnly", finite, writes, false, false, dump, shut},
		{"finite, WriteOnly and Live", finite, feeds, true, false, "", ""},
		{"Live, Live", live, live, true, true, waits, waits},
		{"Live, ReadOnly", live, reads, false, true, "", ""},
		{"Live, ReadOnly and Live", live, follows, false, true, waits, waits},
		{"Live, WriteOnly", live, writes, false, false, dump, shut},
		{"Live, WriteOnly and Live", live, feeds, true, false, waits, waits},
		{"ReadOnly, ReadOnly", reads, reads, false, false, waits, waits},
		{"ReadOnly, ReadOnly and Live", reads, follows, false, false, read, read},
		{"ReadOnly, WriteOnly", reads, writes, true, false, "", ""},
		{"ReadOnly, WriteOnly and Live", reads, feeds, true, false, "", ""},
		{"ReadOnly and Live, ReadOnly and Live", follows, follows, false, false, read, read},
		{"ReadOnly and Live, WriteOnly", follows, writes, false, false, dump, shut},
		{"ReadOnly and Live, WriteOnly and Live", follows, feeds, true, false, waits, waits},
		{"WriteOnly, WriteOnly", writes, writes, false, false, waits, waits},
		{"WriteOnly, WriteOnly and Live", writes, feeds, false, false, shut, dump},
		{"WriteOnly and Live, WriteOnly and Live", feeds, feeds, false, false, write, write},
	} {
		t.Run(tt.name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				all := loners(t, "a", "b")
				a, b := all[0], all[1]
				set(t, &a.m, "a", "v")
				set(t, &b.m, "b", "v")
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
				if gotA, gotB := has(&a.m, "b", "v")(), has(&b.m, "a", "v")(); gotA != tt.aGets || gotB != tt.bGets {
					t.Errorf("a has b's: %t, want %t; b has a's: %t, want %t", gotA, tt.aGets, gotB, tt.bGets)
				}
			})
		})
	}
}

// Both ends are told who the other one is, and may refuse it, over a connection of the system, too. The
// one that goes on live ends when the other one has enough.
func TestSyncOneWayOverTCP(t *testing.T) {
	t.Parallel()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	a, b := startOn(t, memnet.New(memnet.Config{}), "a"), startOn(t, memnet.New(memnet.Config{}), "b")
	for i := range 1000 {
		set(t, &a.m, fmt.Sprint(i), strings.Repeat("v", 1000))
	}
	set(t, &b.m, "own", "v")
	refused := errors.New("a stranger")
	serve := func() error {
		conn, err := listener.Accept()
		if err != nil {
			return err
		}
		cfg := feeds
		cfg.Metadata = []byte("a's")
		cfg.Header = func(h SyncHeader) error {
			if h.Node != "b" || string(h.Metadata) != "password" {
				return refused
			}
			return nil
		}
		return errors.Join(a.Sync(t.Context(), conn, cfg), conn.Close())
	}
	served := make(chan error, 1)
	for _, password := range []string{"password", "guess"} {
		go func() { served <- serve() }()
		conn, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		var met SyncHeader
		err = b.Sync(t.Context(), conn, SyncConfig{ReadOnly: true, Metadata: []byte(password), Header: func(h SyncHeader) error {
			met = h
			return nil
		}})
		_ = conn.Close() // it has told what matters
		if met.Node != "a" || string(met.Metadata) != "a's" {
			t.Errorf("b met %+v", met)
		}
		if other := <-served; password == "password" && (err != nil || other != nil || b.m.Len() != 1001 || a.m.Len() != 1000) {
			t.Errorf("got %v and %v; a has %d keys, b %d", err, other, a.m.Len(), b.m.Len())
		} else if password != "password" && (!errors.Is(other, refused) || err == nil || !strings.Contains(err.Error(), "a stranger")) {
			t.Errorf("a stranger got %v, a got %v", err, other)
		}
	}
}

// Who follows slowly holds up neither writers nor others that follow, little waits for it, and what is
// overwritten before its turn comes is not sent.
func TestSyncOneWaySlowly(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := loners(t, "a", "b", "c")
		a, b, c := all[0], all[1], all[2]
		ctx, cancel := context.WithCancel(t.Context())
		errs, _ := connect(ctx, a, feeds, b, follows, 100_000)
		end := oneWay(t, a, c)
		arrived := overwrite(t, a)
		eventually(t, time.Second, "c has all", arrived(c))
		remove(t, &a.m, "0")
		eventually(t, 20*time.Second, "a and c collect", func() bool { return dead(a, c) == 0 })
		if n := a.streams.to("b").queue.waiting(); n > 4<<20 {
			t.Errorf("%d bytes wait", n)
		}
		eventually(t, 5*time.Minute, "b has all that counts", agree(a, b, c))
		end()
		cancel()
		stopped(t, errs)
	})
}

// Members share everything: between them a stream cannot go one way only, nor go on so when one joins.
func TestSyncOneWayBetweenMembers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		network := memnet.New(memnet.Config{})
		a, b := startOn(t, network, "a", quick), startOn(t, network, "b", quick)
		set(t, &a.m, "k", "v")
		eventually(t, time.Second, "b has it", has(&b.m, "k", "v"))
		try := func() {
			t.Helper()
			errs, _ := connect(t.Context(), a, feeds, b, follows, 0)
			for range 2 {
				if err := <-errs; err == nil || !strings.Contains(err.Error(), "is a member") {
					t.Errorf("got %v", err)
				}
			}
		}
		try()
		network.Partition([]string{"a"}, []string{"b"})
		eventually(t, time.Minute, "they have lost each other", func() bool { return a.Status().Peers+b.Status().Peers == 0 })
		time.AfterFunc(time.Minute, func() { network.Partition() })
		try()
		set(t, &b.m, "k", "w")
		eventually(t, time.Second, "a has it", has(&a.m, "k", "w"))
	})
}
