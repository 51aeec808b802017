package gossip

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// within returns a context that ends after so long.
func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

// Who waits in vain is told how many have the write, and who does not. It stays, and is confirmed
// when the others can be reached.
func TestConfirmInVain(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b, c := startOn(t, net, "a"), startOn(t, net, "b"), startOn(t, net, "c")
		eventually(t, time.Minute, "they know each other", func() bool { return a.Status().Peers == 2 && c.Status().Peers == 2 })
		if err := Confirm(within(t, time.Minute), a.Node, All); err != nil {
			t.Fatal(err)
		}
		net.Partition([]string{"a", "b"}, []string{"c"})
		set(t, &a.m, "k", "v")
		if err := Confirm(within(t, time.Second), a.Node, Majority); err != nil {
			t.Error(err)
		}
		for _, copies := range []Copies{3, All, 7} {
			err := Confirm(within(t, time.Second), a.Node, copies)
			var few *ConfirmError
			if !errors.As(err, &few) || few.Have != 2 || !slices.Equal(few.Lacking, []string{"c"}) || !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%d copies: %v", copies, err)
			}
		}
		set(t, &c.m, "l", "v")
		if err := Confirm(within(t, time.Second), c.Node, Majority); err == nil {
			t.Error("c has a majority for itself")
		}
		ended := make(chan error)
		go func() { ended <- Confirm(within(t, time.Hour), a.Node, All) }()
		time.Sleep(10 * time.Second) // the bubble's time: it takes none
		net.Heal()
		if err := <-ended; err != nil || !has(&c.m, "k", "v")() || !has(&b.m, "k", "v")() {
			t.Errorf("after the cut: %v", err)
		}
		for _, copies := range []Copies{0, -3} {
			if err := Confirm(t.Context(), a.Node, copies); err == nil || errors.As(err, new(*ConfirmError)) {
				t.Errorf("%d copies: %v", copies, err)
			}
		}
		go func() { ended <- Confirm(t.Context(), a.Node, 7) }()
		synctest.Wait()
		if err := a.Close(); err != nil && !errors.Is(err, ErrClosed) {
			t.Error(err)
		}
		if err := <-ended; !errors.Is(err, ErrClosed) {
			t.Errorf("closed while it waits: %v", err)
		}
		if err := Confirm(t.Context(), a.Node, 1); !errors.Is(err, ErrClosed) {
			t.Errorf("closed: %v", err)
		}
	})
}

// The error says who is missing, if anybody is.
func TestConfirmErrorNames(t *testing.T) {
	t.Parallel()
	for want, names := range map[string]string{
		"gossip: 2 of 2 nodes have the write, and the cluster has fewer than the 3 members requested: why": "",
		"gossip: 2 of 4 nodes have the write, missing on b, c: why":                                        "b c",
		"gossip: 2 of 9 nodes have the write, missing on b, c, d, e, f and 2 more: why":                    "b c d e f g h",
	} {
		if got := (&ConfirmError{Have: 2, Lacking: strings.Fields(names), Err: errors.New("why"), Wanted: 3}).Error(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// A node with a disk confirms what is stored there, and nothing while that fails.
func TestConfirmStored(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		var disk faults
		a, b := startOn(t, net, "a"), startOn(t, net, "b", storedIn(t.TempDir()), disk.through)
		eventually(t, time.Minute, "they know each other", func() bool { return a.Status().Peers == 1 })
		release := disk.hold()
		set(t, &a.m, "k", "slow")
		eventually(t, time.Minute, "b shows it", has(&b.m, "k", "slow"))
		if err := Confirm(within(t, time.Minute), a.Node, 2); err == nil {
			t.Error("confirmed what is not stored")
		}
		release()
		if err := Confirm(within(t, time.Minute), a.Node, 2); err != nil {
			t.Error(err)
		}
		disk.set(errors.New("on fire"))
		set(t, &a.m, "k", "failed")
		eventually(t, time.Minute, "b shows it", has(&b.m, "k", "failed"))
		if err := Confirm(within(t, time.Minute), a.Node, 2); err == nil {
			t.Error("confirmed while the disk fails")
		}
		disk.set(nil)
		if err := Confirm(within(t, time.Minute), a.Node, 2); err != nil {
			t.Errorf("the disk works again: %v", err)
		}
	})
}

// A read waits for what its token stands for, and no longer.
func TestAwait(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := startOn(t, net, "a"), startOn(t, net, "b")
		none := Token(a.Node)
		eventually(t, time.Minute, "they know each other", func() bool { return a.Status().Peers == 1 && b.Status().Peers == 1 })
		for i := range 20 {
			value := strings.Repeat("v", i+1)
			set(t, &a.m, "k", value)
			if err := Await(within(t, time.Minute), b.Node, none, Token(a.Node)); err != nil || !has(&b.m, "k", value)() {
				t.Errorf("write %d: %v", i, err)
			}
		}
		net.Partition([]string{"a"}, []string{"b"})
		set(t, &a.m, "k", "cut")
		if err := Await(within(t, time.Second), b.Node, Token(a.Node)); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("behind a cut: %v", err)
		}
		if err := Await(canceled(), a.Node, Token(a.Node)); err != nil {
			t.Errorf("at its own node: %v", err)
		}
		ended := make(chan error)
		go func() { ended <- Await(t.Context(), b.Node, Token(a.Node)) }()
		synctest.Wait()
		if err := b.Close(); err != nil && !errors.Is(err, ErrClosed) {
			t.Error(err)
		}
		if err := <-ended; !errors.Is(err, ErrClosed) {
			t.Errorf("closed while it waits: %v", err)
		}
	})
}

// A token is good for as long as somebody keeps it: its node may begin again, with or without what it
// had, leave, and be forgotten.
func TestAwaitOldToken(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		dir := t.TempDir()
		a := startOn(t, net, "a", storedIn(filepath.Join(dir, "a")), quickly)
		b := startOn(t, net, "b", quickly)
		net.Partition([]string{"a"}, []string{"b"})
		set(t, &a.m, "k", "before")
		tokens := []string{Token(a.Node)}
		a = restart(t, net, a, storedIn(filepath.Join(dir, "a")), quickly)
		net.Heal()
		if err := Await(within(t, time.Minute), b.Node, tokens...); err != nil || !has(&b.m, "k", "before")() {
			t.Errorf("its node has begun again: %v", err)
		}
		for i := range 3 {
			set(t, &a.m, "k", strings.Repeat("v", i+1))
			tokens = append(tokens, Token(a.Node))
			eventually(t, time.Minute, "b has it", has(&b.m, "k", strings.Repeat("v", i+1)))
			a = restart(t, net, a, quickly)
		}
		set(t, &a.m, "k", "last")
		if err := a.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		eventually(t, time.Hour, "lives are forgotten", func() bool { return b.Status().Stats.Vanished > 2 })
		c := startOn(t, net, "c", quickly)
		for _, n := range []*Node{b.Node, c.Node} {
			if err := Await(within(t, time.Minute), n, tokens...); err != nil {
				t.Errorf("at %s: %v", n.cfg.Name, err)
			}
		}
	})
}

// What a node wrote that was declared lost before others had it will never come.
func TestAwaitLost(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := startOn(t, net, "a"), startOn(t, net, "b")
		set(t, &a.m, "k", "v")
		eventually(t, time.Minute, "b has it", has(&b.m, "k", "v"))
		net.Partition([]string{"a"}, []string{"b"})
		set(t, &a.m, "k", "lost")
		token := Token(a.Node)
		net.Crash("a")
		eventually(t, time.Minute, "a is lost", func() bool { return b.Retire(t.Context(), "a") == nil })
		if err := Await(within(t, time.Minute), b.Node, token); !errors.Is(err, ErrLost) {
			t.Errorf("got %v, want ErrLost", err)
		}
	})
}

// Tokens are small, go into a cookie as they are, and nothing else passes for one.
func TestToken(t *testing.T) {
	t.Parallel()
	const most = 1<<48 - 1
	entry := func(epoch uint64, version uint64) engine.DigestEntry {
		var d engine.DigestEntry
		d.Replica.Epoch, d.Version = epoch, clock.Version(version)
		return d
	}
	name := strings.Repeat("n", 128)
	for _, written := range [][]engine.DigestEntry{nil, {entry(1_700_000_000_000, 12_345)}, {entry(most-2, most), entry(most-1, most), entry(most, most)}} {
		token := encodeToken("c", name, written)
		if len(token) > 110 || strings.Trim(token, "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_") != "" {
			t.Errorf("%d characters: %s", len(token), token)
		}
		got, err := decodeToken("c", token)
		if err != nil || len(got) != len(written) {
			t.Fatalf("%s: %v, %v", token, got, err)
		}
		for i, w := range got {
			if w.epoch != written[i].Replica.Epoch || w.upTo != written[i].Version || w.node != string(hashOfNode("c", name)) {
				t.Errorf("%s: got %v, want %v", token, w, written[i])
			}
		}
		for i := range token {
			other := byte('A')
			if token[i] == other {
				other = 'B'
			}
			if _, err := decodeToken("c", token[:i]+string(other)+token[i+1:]); !errors.Is(err, ErrToken) {
				t.Errorf("%s with another character %d: %v", token, i, err)
			}
			if _, err := decodeToken("c", token[:i]); !errors.Is(err, ErrToken) {
				t.Errorf("%s: %v", token[:i], err)
			}
		}
		for what, bad := range map[string]string{"another cluster": token, "newer release": "2" + token[1:], "too long": strings.Repeat(token, 20)} {
			if _, err := decodeToken("d", bad); !errors.Is(err, ErrToken) || !strings.Contains(err.Error(), what) {
				t.Errorf("%s: %v", what, err)
			}
		}
	}
}
