//go:build long || race

package virtual

import (
	"bytes"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A Confirm that times out reports how many nodes have the write and which ones lack it. The write
// stays, and is confirmed once the nodes are reachable.
func TestConfirmTimesOut(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b, c := fixture.Start(t, net, "a"), fixture.Start(t, net, "b"), fixture.Start(t, net, "c")
		fixture.Eventually(t, time.Minute, "the nodes know each other", func() bool { return a.Status().Peers == 2 && c.Status().Peers == 2 })
		fixture.Must(t, a.Confirm(within(t, time.Minute), gossip.All))
		net.Partition([]string{"a", "b"}, []string{"c"})
		a.Set(t, "k", "v")
		if err := a.Confirm(within(t, time.Second), gossip.Majority); err != nil {
			t.Error(err)
		}
		for _, copies := range []gossip.Copies{3, gossip.All, 7} {
			err := a.Confirm(within(t, time.Second), copies)
			var few *gossip.ConfirmError
			if !errors.As(err, &few) || few.Have != 2 || !slices.Equal(few.Lacking, []string{"c"}) || !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("Confirm(%d) = %v, want a timeout with 2 copies and c missing", copies, err)
			}
		}
		c.Set(t, "l", "v")
		if err := c.Confirm(within(t, time.Second), gossip.Majority); err == nil {
			t.Error("Confirm(Majority) succeeded on the isolated node")
		}
		ended := make(chan error)
		go func() { ended <- a.Confirm(within(t, time.Hour), gossip.All) }()
		time.Sleep(10 * time.Second)
		net.Heal()
		if err := <-ended; err != nil || !c.Has("k", "v")() || !b.Has("k", "v")() {
			t.Errorf("Confirm after the partition healed = %v, want nil and the write on b and c", err)
		}
		for _, copies := range []gossip.Copies{0, -3} {
			if err := a.Confirm(t.Context(), copies); err == nil || errors.As(err, new(*gossip.ConfirmError)) {
				t.Errorf("Confirm(%d) = %v, want an error for the argument", copies, err)
			}
		}
		go func() { ended <- a.Confirm(t.Context(), 7) }()
		synctest.Wait()
		if err := a.Close(); err != nil && !errors.Is(err, gossip.ErrClosed) {
			t.Error(err)
		}
		if err := <-ended; !errors.Is(err, gossip.ErrClosed) {
			t.Errorf("Confirm during Close = %v, want ErrClosed", err)
		}
		if err := a.Confirm(t.Context(), 1); !errors.Is(err, gossip.ErrClosed) {
			t.Errorf("Confirm after Close = %v, want ErrClosed", err)
		}
	})
}

// The error names the members that lack the write, if there are any.
func TestConfirmErrorText(t *testing.T) {
	t.Parallel()
	for want, names := range map[string]string{
		"gossip: 2 of 2 nodes have the write, and the cluster has fewer than the 3 members requested: why": "",
		"gossip: 2 of 4 nodes have the write, missing on b, c: why":                                        "b c",
		"gossip: 2 of 9 nodes have the write, missing on b, c, d, e, f and 2 more: why":                    "b c d e f g h",
	} {
		if got := (&gossip.ConfirmError{Have: 2, Lacking: strings.Fields(names), Err: errors.New("why"), Wanted: 3}).Error(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// Await returns when the node has the writes that the tokens cover.
func TestAwait(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b")
		none := a.Token()
		fixture.Eventually(t, time.Minute, "the nodes know each other", func() bool { return a.Status().Peers == 1 && b.Status().Peers == 1 })
		for i := range 20 {
			value := strings.Repeat("v", i+1)
			a.Set(t, "k", value)
			if err := b.Await(within(t, time.Minute), none, a.Token()); err != nil || !b.Has("k", value)() {
				t.Errorf("Await for write %d = %v, want nil and the value", i, err)
			}
		}
		net.Partition([]string{"a"}, []string{"b"})
		a.Set(t, "k", "cut")
		if err := b.Await(within(t, time.Second), a.Token()); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Await across a partition = %v, want DeadlineExceeded", err)
		}
		if err := a.Await(canceled(), a.Token()); err != nil {
			t.Errorf("Await on the token's own node = %v, want nil", err)
		}
		ended := make(chan error)
		go func() { ended <- b.Await(t.Context(), a.Token()) }()
		synctest.Wait()
		if err := b.Close(); err != nil && !errors.Is(err, gossip.ErrClosed) {
			t.Error(err)
		}
		if err := <-ended; !errors.Is(err, gossip.ErrClosed) {
			t.Errorf("Await during Close = %v, want ErrClosed", err)
		}
	})
}

// A token stays valid after its node restarts with or without its store, leaves, or is pruned.
func TestAwaitOldToken(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		dir := t.TempDir()
		a := fixture.Start(t, net, "a", fixture.Dir(filepath.Join(dir, "a")), collectQuickly)
		b := fixture.Start(t, net, "b", collectQuickly)
		net.Partition([]string{"a"}, []string{"b"})
		a.Set(t, "k", "before")
		tokens := []string{a.Token()}
		a = restart(t, net, a, fixture.Dir(filepath.Join(dir, "a")), collectQuickly)
		net.Heal()
		if err := b.Await(within(t, time.Minute), tokens...); err != nil || !b.Has("k", "before")() {
			t.Errorf("Await after the writer restarted = %v, want nil and the value", err)
		}
		for i := range 3 {
			a.Set(t, "k", strings.Repeat("v", i+1))
			tokens = append(tokens, a.Token())
			fixture.Eventually(t, time.Minute, "b has the write", b.Has("k", strings.Repeat("v", i+1)))
			a = restart(t, net, a, collectQuickly)
		}
		a.Set(t, "k", "last")
		fixture.Must(t, a.Leave(t.Context()))
		fixture.Eventually(t, time.Hour, "the old incarnations are pruned", func() bool { return b.Status().Stats.Vanished > 2 })
		c := fixture.Start(t, net, "c", collectQuickly)
		for _, n := range []*fixture.Node{b, c} {
			if err := n.Await(within(t, time.Minute), tokens...); err != nil {
				t.Errorf("Await on %s = %v, want nil", n.Name, err)
			}
		}
	})
}

// Await returns ErrLost if the writer was retired before any other node had the write.
func TestAwaitLost(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, net, "a"), fixture.Start(t, net, "b")
		a.Set(t, "k", "v")
		fixture.Eventually(t, time.Minute, "b has the write", b.Has("k", "v"))
		net.Partition([]string{"a"}, []string{"b"})
		a.Set(t, "k", "lost")
		token := a.Token()
		net.Crash("a")
		fixture.Eventually(t, time.Minute, "b can retire a", func() bool { return b.Retire(t.Context(), "a") == nil })
		if err := b.Await(within(t, time.Minute), token); !errors.Is(err, gossip.ErrLost) {
			t.Errorf("Await = %v, want ErrLost", err)
		}
	})
}

// missingConfirmations writes a key, and returns the members that Confirm still lacks after a minute.
func missingConfirmations(t *testing.T, p *fixture.Node, copies gossip.Copies) []string {
	t.Helper()
	p.Set(t, "k", "v")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := p.Confirm(ctx, copies)
	if e, ok := errors.AsType[*gossip.ConfirmError](err); ok {
		return e.Lacking
	}
	fixture.Must(t, err)
	return nil
}

// A node that restarts alone counts the members that it had, even though they never wrote.
func TestConfirmCountsRememberedMembers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		durable := fixture.Dir(dir)
		net := memnet.New(memnet.Config{})
		a, gone := fixture.Start(t, net, "a", durable), fixture.Start(t, net, "gone")
		fixture.Start(t, net, "b")
		fixture.Start(t, net, "c")
		fixture.Eventually(t, time.Second, "a has its peers", func() bool { return a.Status().Peers == 3 })
		fixture.Must(t, gone.Leave(t.Context()))
		if lacking := missingConfirmations(t, a, gossip.All); lacking != nil {
			t.Fatalf("%v have not confirmed", lacking)
		}
		var backup bytes.Buffer
		fixture.Must(t, a.Backup(t.Context(), &backup))
		want := func(when string, p *fixture.Node, copies gossip.Copies, names ...string) {
			t.Helper()
			if lacking := missingConfirmations(t, p, copies); !slices.Equal(lacking, names) {
				t.Errorf("%s: Confirm(%d) lacks %v, want %v", when, copies, lacking, names)
			}
		}
		restart := func() {
			t.Helper()
			fixture.Must(t, a.Close())
			net = memnet.New(memnet.Config{})
			a = fixture.Start(t, net, "a", durable)
		}
		for range 2 {
			restart()
			begin := time.Now()
			if err := a.Synced(t.Context()); err != nil || time.Since(begin) != defaultJoinTimeout {
				t.Errorf("Synced returned %v after %v, want it to wait for the members", err, time.Since(begin))
			}
			want("alone", a, gossip.Majority, "b", "c")
			want("alone", a, gossip.All, "b", "c")
			want("alone", a, 1)
		}
		b := fixture.Start(t, net, "b")
		want("with b", a, gossip.Majority)
		want("with b", a, gossip.All, "c")
		fixture.Must(t, a.Retire(t.Context(), "c"))
		want("after Retire", a, gossip.All)

		restart()
		_ = b.Close()
		want("alone again", a, gossip.All, "b")
		time.Sleep(defaultRemoveAfter)
		restart()
		want("after RemoveAfter", a, gossip.All)

		dir = t.TempDir()
		fixture.Must(t, gossip.Restore(t.Context(), gossip.Config{Name: "a", Dir: dir}, &backup))
		restart()
		want("restored from a backup", a, gossip.All)
	})
}

// hidesDepartures is a transport that lists every member as alive, as when a node restarts before its
// departure is known.
type hidesDepartures struct{ transport.Transport }

func (h hidesDepartures) Members() ([]transport.Member, <-chan struct{}) {
	all, changed := h.Transport.Members()
	for i := range all {
		all[i].State = transport.Alive
	}
	return all, changed
}

// All counts every member that Members lists as alive, even if the node has heard only from a
// predecessor that left.
func TestConfirmCountsListedMembers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a := fixture.Start(t, net, "a", func(c *gossip.Config) { c.Transport = hidesDepartures{c.Transport} })
		b, c := fixture.Start(t, net, "b"), fixture.Start(t, net, "c")
		c.Set(t, "k", "v")
		fixture.Eventually(t, time.Minute, "the nodes agree", fixture.Agree(a, b, c))
		fixture.Must(t, c.Leave(t.Context()))
		time.Sleep(time.Minute)
		net.Partition([]string{"a", "b"}, []string{"c"})
		c = fixture.Start(t, net, "c")
		a.Set(t, "k", "w")
		if err := a.Confirm(within(t, time.Second), gossip.All); err == nil {
			t.Error("Confirm(All) succeeded without the restarted member")
		}
		net.Heal()
		if err := a.Confirm(within(t, time.Minute), gossip.All); err != nil || !c.Has("k", "w")() {
			t.Errorf("Confirm(All) = %v, want nil and the write on c", err)
		}
	})
}

// All counts a member as soon as Members lists it, although the engine hears of changes in batches.
func TestConfirmCountsNewMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a := fixture.Start(t, net, "a")
		fixture.Must(t, a.Synced(t.Context()))
		_, err := net.Join("b")
		fixture.Must(t, err)
		for e := range a.MemberEvents(t.Context()) {
			if e.Name == "b" {
				break
			}
		}
		a.Set(t, "k", "v")
		if err := a.Confirm(within(t, time.Second), gossip.All); err == nil {
			t.Errorf("Confirm(All) succeeded without b, although the members are %v", a.Members())
		}
	})
}
