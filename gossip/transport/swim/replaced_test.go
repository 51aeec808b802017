package swim_test

import (
	"errors"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// TestReplaced: a process is cut off, and another one takes its place. When it is back it is
// the one that ends, though it started earlier. It can come back under another name.
func TestReplaced(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		a := start(t, nw.config("a"))
		b := start(t, nw.config("b", a.Addr()))
		old := start(t, nw.config("x", a.Addr()))
		for _, tr := range []*swim.Transport{a, b} {
			await(t, tr, "x", transport.Alive)
			await(t, old, map[*swim.Transport]string{a: "a", b: "b"}[tr], transport.Alive)
		}
		old.Drop(func(string) bool { return true })
		for _, tr := range []*swim.Transport{a, b} {
			tr.Drop(func(addr string) bool { return addr == old.Addr() })
		}
		await(t, a, "x", transport.Failed)
		await(t, old, "a", transport.Failed)
		await(t, old, "b", transport.Failed)
		testutil.Eventually(t, "it knows that it is cut off", old.Returned)
		replacement := start(t, nw.config("x", a.Addr()))
		if !replacement.Settled() {
			t.Error("the replacement is not settled when Start returns")
		}
		for _, tr := range []*swim.Transport{a, b} {
			testutil.Eventually(t, "all have the other x", func() bool { return has(tr, "x", replacement.Addr()) })
		}
		for _, tr := range []*swim.Transport{a, b, old} {
			tr.Drop(nil)
		}
		select {
		case <-drained(old):
		case <-time.After(testutil.Timeout):
			t.Fatal("the one that was replaced goes on")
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
		await(t, again.(*swim.Transport), "a", transport.Alive)
		if err := again.Close(t.Context()); err != nil {
			t.Error(err)
		}
		if _, err := replacement.Rename(t.Context(), "z"); err == nil {
			t.Error("who has its name can come back under another one")
		}
	})
}

// TestElsewhere: a process takes another one's place, and a peer still looks for that one at its old
// address. What the peer sends arrives, over the connection that the new one has made.
func TestElsewhere(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		cfg := nw.config("a")
		cfg.ProbeInterval = time.Hour // it never finds out
		a := start(t, cfg)
		old := start(t, nw.config("x", a.Addr()))
		await(t, a, "x", transport.Alive)
		await(t, old, "a", transport.Alive)
		kill(old)
		replacement := start(t, nw.config("x", a.Addr()))
		replacement.Link([]string{"a"})
		testutil.Eventually(t, "they are connected", func() bool { return len(a.Links(nil)) == 1 })
		for _, ch := range []transport.Channel{transport.Datagram, transport.Stream} {
			if err := a.Send("x", ch, []byte("hello")); err != nil {
				t.Fatal(err)
			}
			select {
			case p := <-replacement.Receive():
				if string(p.Bytes) != "hello" {
					t.Errorf("%s: got %q", ch, p.Bytes)
				}
			case <-time.After(testutil.Timeout):
				t.Fatalf("a %s does not arrive", ch)
			}
		}
		if !has(a, "x", old.Addr()) {
			t.Error("a knows where x is, so this has shown nothing")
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
		if !x.Returned() {
			t.Fatal("x does not count as returned")
		}
		if _, err := swim.Start(t.Context(), nw.config("x", b.Addr())); !errors.Is(err, swim.ErrNameTaken) {
			t.Errorf("Start of a duplicate: %v, want %v", err, swim.ErrNameTaken)
		}
		reaches(t, b, x, "x")
	})
}

// wantReplaced waits until old stops, and checks that the replacement keeps running.
func wantReplaced(t *testing.T, old, replacement *swim.Transport) {
	t.Helper()
	testutil.Eventually(t, "one of the two stops", func() bool { return old.Err() != nil || replacement.Err() != nil })
	if !errors.Is(old.Err(), swim.ErrNameTaken) || replacement.Err() != nil {
		t.Fatalf("the old process has error %v, and the replacement %v; want only the old one to stop", old.Err(), replacement.Err())
	}
}

// A process that never noticed its own absence still yields to one that started in its place,
// whether or not the peers had marked it as failed.
func TestReplacedUnawares(t *testing.T) {
	t.Parallel()
	for _, listed := range []transport.State{transport.Alive, transport.Failed} {
		t.Run(listed.String(), func(t *testing.T) {
			virtual(t, func(t *testing.T, nw network) {
				cfg := nw.config("a")
				if listed == transport.Alive {
					cfg.ProbeInterval = time.Hour
				}
				a := start(t, cfg)
				cfg = nw.config("x", a.Addr())
				cfg.ProbeInterval = time.Hour
				old := start(t, cfg)
				await(t, a, "x", transport.Alive)
				old.Drop(func(string) bool { return true })
				a.Drop(func(addr string) bool { return addr == old.Addr() })
				await(t, a, "x", listed)
				replacement := start(t, nw.config("x", a.Addr()))
				if old.Returned() {
					t.Fatal("the old process noticed its absence")
				}
				old.Drop(nil)
				a.Drop(nil)
				_ = replacement.Ask(old.Addr()) // it may stop during the exchange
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
		_ = replacement.Ask(old.Addr()) // it may stop during the exchange
		wantReplaced(t, old, replacement)
		again, err := old.Rename(t.Context(), "y")
		if err != nil {
			t.Fatal(err)
		}
		defer kill(again)
		await(t, replacement, "y", transport.Alive)
	})
}
