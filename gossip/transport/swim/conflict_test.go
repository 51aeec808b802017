//go:build long || race

package swim_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim/internal/testhook"
)

// The later of two live processes with one name fails to start, whether it joins through a third
// node or through the earlier process.
func TestNameTaken(t *testing.T) {
	t.Parallel()
	a := start(t, realConfig("a"))
	x := start(t, realConfig("x", a.Addr()))
	await(t, a, "x", transport.Alive)
	for _, seed := range []string{a.Addr(), x.Addr()} {
		tr, err := swim.Start(context.Background(), realConfig("x", seed))
		if !errors.Is(err, swim.ErrNameTaken) {
			t.Errorf("Start of a second x = %v, %v, want %v", tr, err, swim.ErrNameTaken)
		}
	}
	if x.Err() != nil {
		t.Errorf("the first x stopped: %v", x.Err())
	}
	if m := await(t, a, "x", transport.Alive); m.Addr != x.Addr() {
		t.Errorf("a has x at %s, want %s", m.Addr, x.Addr())
	}
	reaches(t, a, x, "x")
}

// Two processes with one name start separately and meet through a third node. In either order, the
// later one stops with ErrNameTaken.
func TestNameTakenLater(t *testing.T) {
	t.Parallel()
	for _, laterFirst := range []bool{false, true} {
		t.Run(fmt.Sprintf("later first %v", laterFirst), func(t *testing.T) {
			t.Parallel()
			virtual(t, func(t *testing.T, nw network) {
				first := start(t, nw.config("x"))
				later := start(t, nw.config("x"))
				seeds := []string{first.Addr(), later.Addr()}
				if laterFirst {
					seeds[0], seeds[1] = seeds[1], seeds[0]
				}
				c := start(t, nw.config("c", seeds[0]))
				await(t, c, "x", transport.Alive)
				d := start(t, nw.config("d", c.Addr(), seeds[1]))
				select {
				case <-drained(later):
				case <-time.After(testutil.Timeout):
					t.Fatal("the later x did not stop")
				}
				if err := later.Err(); !errors.Is(err, swim.ErrNameTaken) {
					t.Errorf("later.Err() = %v, want %v", err, swim.ErrNameTaken)
				}
				if err := later.Send("c", transport.Stream, nil); !errors.Is(err, transport.ErrClosed) {
					t.Errorf("later.Send = %v, want %v", err, transport.ErrClosed)
				}
				if first.Err() != nil {
					t.Errorf("the first x stopped: %v", first.Err())
				}
				testutil.Eventually(t, "c and d have the first x", func() bool {
					return listsAt(c, "x", first.Addr()) && listsAt(d, "x", first.Addr())
				})
				reaches(t, c, first, "x")
			})
		})
	}
}

// With certificates too, the later of two processes with one name fails to start.
func TestNameTakenWithCertificates(t *testing.T) {
	t.Parallel()
	cfg := realConfig("a")
	withCertificate(&cfg)
	a := start(t, cfg)
	cfg = realConfig("b", a.Addr())
	withCertificate(&cfg)
	b := start(t, cfg)
	await(t, b, "a", transport.Alive)
	cfg = realConfig("a", b.Addr())
	withCertificate(&cfg)
	if tr, err := swim.Start(t.Context(), cfg); !errors.Is(err, swim.ErrNameTaken) {
		t.Errorf("a second a: %v, want ErrNameTaken", err)
		if err == nil {
			kill(tr)
		}
	}
}

// A node that crashes and restarts at another address may start while its peers still list the old
// process, and is admitted once they no longer do.
func TestReturnAtAnotherAddress(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		a := start(t, nw.config("a"))
		b := start(t, nw.config("b", a.Addr()))
		await(t, a, "b", transport.Alive)
		kill(b)
		again := start(t, nw.config("b", a.Addr()))
		testutil.Eventually(t, "a has b at its new address", func() bool { return listsAt(a, "b", again.Addr()) })
		testutil.Eventually(t, "b knows that it is listed", func() bool { return !again.parts.Unlisted() })
		reaches(t, a, again, "b")
		reaches(t, again, a, "a")
		_ = again.Close(context.Background()) // after leaving, it may return at any address immediately
		await(t, a, "b", transport.Left)
		third := start(t, nw.config("b", a.Addr()))
		testutil.Eventually(t, "a has b at its third address", func() bool { return listsAt(a, "b", third.Addr()) })
	})
}

// A process is cut off, and another takes its place. When the first returns, it stops even though
// it started earlier. It can rejoin under another name.
func TestReplaced(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		a := start(t, nw.config("a"))
		b := start(t, nw.config("b", a.Addr()))
		old := start(t, nw.config("x", a.Addr()))
		for _, tr := range []*testNode{a, b} {
			await(t, tr, "x", transport.Alive)
			await(t, old, map[*testNode]string{a: "a", b: "b"}[tr], transport.Alive)
		}
		old.block(func(string) bool { return true })
		for _, tr := range []*testNode{a, b} {
			tr.block(func(addr string) bool { return addr == old.Addr() })
		}
		await(t, a, "x", transport.Failed)
		await(t, old, "a", transport.Failed)
		await(t, old, "b", transport.Failed)
		testutil.Eventually(t, "the old x notices that it is cut off", old.returned)
		replacement := start(t, nw.config("x", a.Addr()))
		if settled, _ := replacement.parts.Tenure(); !settled {
			t.Error("the replacement is not settled when Start returns")
		}
		for _, tr := range []*testNode{a, b} {
			testutil.Eventually(t, "the peer lists the new x", func() bool { return listsAt(tr, "x", replacement.Addr()) })
		}
		for _, tr := range []*testNode{a, b, old} {
			tr.block(nil)
		}
		select {
		case <-drained(old):
		case <-time.After(testutil.Timeout):
			t.Fatal("the replaced process did not stop")
		}
		if err := old.Err(); !errors.Is(err, swim.ErrNameTaken) {
			t.Errorf("old.Err() = %v, want %v", err, swim.ErrNameTaken)
		}
		if err := replacement.Err(); err != nil {
			t.Errorf("the replacement stopped: %v", err)
		}
		reaches(t, a, replacement, "x")
		again, err := old.Rename(t.Context(), "y")
		if err != nil {
			t.Fatal(err)
		}
		await(t, a, "y", transport.Alive)
		await(t, again, "a", transport.Alive)
		if err := again.Close(t.Context()); err != nil {
			t.Error(err)
		}
		if _, err := replacement.Rename(t.Context(), "z"); err == nil {
			t.Error("Rename of a running transport succeeded, want an error")
		}
	})
}

// A process replaces another while a peer still lists the old address. The peer's messages arrive
// over the link that the new process opened.
func TestSendToReplacedPeer(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		cfg := nw.config("a")
		setProbeInterval(&cfg, time.Hour) // it never detects the failure
		a := start(t, cfg)
		old := start(t, nw.config("x", a.Addr()))
		await(t, a, "x", transport.Alive)
		await(t, old, "a", transport.Alive)
		kill(old)
		replacement := start(t, nw.config("x"))
		replacement.parts.Roster.Join(a.parts.Memberlist.LocalNode(), 1) // no news reaches a
		replacement.Link([]string{"a"})
		testutil.Eventually(t, "they are connected", func() bool { return len(a.Links(nil)) == 1 })
		for _, ch := range []transport.Channel{transport.Datagram, transport.Stream} {
			if err := a.Send("x", ch, []byte("hello")); err != nil {
				t.Fatal(err)
			}
			select {
			case p := <-replacement.Receive():
				if string(p.Bytes) != "hello" {
					t.Errorf("%s: got %q, want %q", ch, p.Bytes, "hello")
				}
			case <-time.After(testutil.Timeout):
				t.Fatalf("the %s message did not arrive", ch)
			}
		}
		if !listsAt(a, "x", old.Addr()) {
			t.Error("a no longer lists the old address, so this test checked nothing")
		}
	})
}

// A duplicate is refused by a process that answers, even if that process was cut off a moment ago.
func TestDuplicateOfReturned(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		a := start(t, nw.config("a"))
		x := start(t, nw.config("x", a.Addr()))
		kill(a)
		await(t, x, "a", transport.Failed)
		b := start(t, nw.config("b", x.Addr()))
		if !x.returned() {
			t.Fatal("x does not count as returned")
		}
		if _, err := swim.Start(t.Context(), nw.config("x", b.Addr())); !errors.Is(err, swim.ErrNameTaken) {
			t.Errorf("Start of a duplicate: %v, want %v", err, swim.ErrNameTaken)
		}
		reaches(t, b, x, "x")
	})
}

// wantReplaced waits until old stops, and checks that the replacement keeps running.
func wantReplaced(t *testing.T, old, replacement *testNode) {
	t.Helper()
	testutil.Eventually(t, "one of the two stops", func() bool { return old.Err() != nil || replacement.Err() != nil })
	if !errors.Is(old.Err(), swim.ErrNameTaken) || replacement.Err() != nil {
		t.Fatalf("the old process has error %v, and the replacement %v; want only the old one to stop", old.Err(), replacement.Err())
	}
}

// A process that never noticed its own absence still yields to one that started in its place,
// whether or not the peers had marked it as failed.
func TestReplacedWithoutNoticing(t *testing.T) {
	t.Parallel()
	for _, listed := range []transport.State{transport.Alive, transport.Failed} {
		t.Run(listed.String(), func(t *testing.T) {
			virtual(t, func(t *testing.T, nw network) {
				cfg := nw.config("a")
				if listed == transport.Alive {
					setProbeInterval(&cfg, time.Hour)
				}
				a := start(t, cfg)
				cfg = nw.config("x", a.Addr())
				setProbeInterval(&cfg, time.Hour)
				old := start(t, cfg)
				await(t, a, "x", transport.Alive)
				old.block(func(string) bool { return true })
				a.block(func(addr string) bool { return addr == old.Addr() })
				await(t, a, "x", listed)
				replacement := start(t, nw.config("x", a.Addr()))
				if old.returned() {
					t.Fatal("the old process noticed its absence")
				}
				old.block(nil)
				a.block(nil)
				_ = replacement.parts.PushPull(old.Addr()) // it may stop during the exchange
				wantReplaced(t, old, replacement)
			})
		})
	}
}

// A replacement that is ready keeps the name without any peer, and the old process can reach it
// to hand off its writes.
func TestReplacementAlone(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		a := start(t, nw.config("a"))
		old := start(t, nw.config("x", a.Addr()))
		kill(a)
		await(t, old, "a", transport.Failed)
		replacement := start(t, nw.config("x"))
		replacement.MarkReady()
		_ = replacement.parts.PushPull(old.Addr()) // it may stop during the exchange
		wantReplaced(t, old, replacement)
		again, err := old.Rename(t.Context(), "y")
		if err != nil {
			t.Fatal(err)
		}
		defer kill(again)
		await(t, replacement, "y", transport.Alive)
	})
}

// A replaced process that returns yields to the process in service, however often that has restarted,
// and even if its clock is behind.
func TestReplacedProcessYieldsAfterRestarts(t *testing.T) {
	t.Parallel()
	for i := range 6 {
		restarts, offset := i%3, time.Duration(i/3)*-time.Hour
		virtual(t, func(t *testing.T, nw network) {
			a := start(t, nw.defaults("a"))
			cfg, next := nw.defaults("x", a.Addr()), nw.defaults("x", a.Addr())
			_ = start(t, cfg).Close(t.Context()) // the replaced process is a successor too
			testhook.HooksOf(&next).ClockOffset = offset
			setProbeInterval(&cfg, time.Hour) // it does not notice that it is cut off
			stale := start(t, cfg)
			stale.block(func(string) bool { return true })
			a.block(func(addr string) bool { return addr == stale.Addr() })
			serving := start(t, next)
			for range restarts {
				testutil.Eventually(t, "a lists the successor", func() bool { return listsAt(a, "x", serving.Addr()) })
				_ = serving.Close(t.Context())
				serving = start(t, next)
			}
			testutil.Eventually(t, "a lists the successor", func() bool { return listsAt(a, "x", serving.Addr()) })
			stale.block(nil)
			a.block(nil)
			_ = stale.parts.PushPull(a.Addr())
			testutil.Eventually(t, "one process stops", func() bool { return stale.Err() != nil || serving.Err() != nil })
			if !errors.Is(stale.Err(), swim.ErrNameTaken) || serving.Err() != nil {
				t.Errorf("after %d restarts with a clock offset of %v, the replaced process has the error %v and the latest has %v; want ErrNameTaken and nil",
					restarts, offset, stale.Err(), serving.Err())
			}
		})
	}
}

// A replaced process that dials a member does not get its successor's link, and learns that it must stop.
func TestReplacedProcessGetsNoLink(t *testing.T) {
	t.Parallel()
	for name, secure := range map[string]func(*swim.Config){"plain": func(*swim.Config) {}, "key": withSharedKey, "TLS": withCertificate} {
		virtual(t, func(t *testing.T, nw network) {
			quiet := func(name string, join ...string) *testNode { // only a link can reveal the conflict
				cfg := nw.defaults(name, join...)
				setProbeInterval(&cfg, time.Hour)
				cfg.PushPullInterval, cfg.JoinInterval, cfg.JoinMax, cfg.RedialInterval = time.Hour, time.Hour, time.Hour, time.Hour
				secure(&cfg)
				return start(t, cfg)
			}
			a := quiet("a")
			stale := quiet("x", a.Addr())
			stale.block(func(string) bool { return true })
			serving := quiet("x", a.Addr())
			serving.Link([]string{"a"})
			testutil.Eventually(t, "a is linked to the successor", func() bool { return listsAt(a, "x", serving.Addr()) && len(a.Links(nil)) == 1 })
			before := a.Counters()["links_accepted"]
			stale.block(nil)
			stale.Link([]string{"a"})
			time.Sleep(2 * time.Second)
			if n := a.Counters()["links_accepted"] - before; n > 0 || !errors.Is(stale.Err(), swim.ErrNameTaken) {
				t.Errorf("%s: %d links were accepted, and the replaced process has the error %v; want 0 and ErrNameTaken", name, n, stale.Err())
			}
			reaches(t, a, serving, "x")
		})
	}
}
