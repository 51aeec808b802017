//go:build long || race

package network

import (
	"errors"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// Two processes with the same name start without seeing each other. When other nodes connect them,
// the later one stops with ErrNameTaken, and the rest of the cluster keeps working.
func TestDuplicateNameFoundLate(t *testing.T) {
	t.Parallel()
	first := listenWith(t, swimConfig("x"))
	later := listenWith(t, swimConfig("x"))
	first.Set(t, "first", "v")
	later.Set(t, "later", "v")
	c := listenWith(t, swimConfig("c", first))
	d := listenWith(t, swimConfig("d", c, later))

	awaitNameTaken(t, later)
	if err := later.Map.Set(t.Context(), "k", "v"); !errors.Is(err, gossip.ErrNameTaken) {
		t.Errorf("Set on the later x = %v, want ErrNameTaken", err)
	}
	if err := first.Err(); err != nil {
		t.Errorf("the first x stopped: %v", err)
	}
	first.Set(t, "after", "v")
	testutil.Eventually(t, "c and d have the write of the first x", haveKeys([]*fixture.Node{c, d}, "after"))

	// A third x is rejected, unless the first is too busy to answer in time. In that case the third has
	// replaced it, and exactly one of the two stops when they meet.
	third, err := gossip.Start(t.Context(), gossip.Config{Name: "x", Bind: testutil.Loopback() + ":0", Join: []string{c.Addr()}})
	if err == nil {
		defer third.Close()
		testutil.Eventually(t, "one x stops", func() bool { return third.Err() != nil || first.Err() != nil })
		if err = third.Err(); err == nil && errors.Is(first.Err(), gossip.ErrNameTaken) {
			return
		}
	}
	if !errors.Is(err, gossip.ErrNameTaken) {
		t.Errorf("the third x: got %v, want ErrNameTaken", err)
	}
	if err := first.Err(); err != nil {
		t.Errorf("the first x stopped: %v", err)
	}
}

// Two copies of a directory run at the same time, as on two machines that share no lock. When they
// meet, the later one stops. Its writes are not lost: they spread when it starts again.
func TestTwoCopiesTogether(t *testing.T) {
	t.Parallel()
	firstDir, secondDir := t.TempDir(), t.TempDir()
	origin := listenWith(t, swimConfig("x"), fixture.Dir(firstDir))
	origin.Set(t, "before", "v")
	fixture.Must(t, errors.Join(origin.Close(), os.CopyFS(secondDir, os.DirFS(firstDir))))

	first := listenWith(t, swimConfig("x"), fixture.Dir(firstDir))
	second := listenWith(t, swimConfig("x"), fixture.Dir(secondDir))
	if self := first.Status().Self; self == second.Status().Self {
		t.Errorf("both copies write as %v, want different replicas", self)
	}
	first.Set(t, "by the first", "v")
	second.Set(t, "by the second", "v")
	other := listenWith(t, swimConfig("other", first, second))
	awaitNameTaken(t, second)
	first.Set(t, "after", "v")
	testutil.Eventually(t, "the other node has the writes of the first copy", haveKeys([]*fixture.Node{other}, "before", "by the first", "after"))

	if err := errors.Join(second.Close(), first.Leave(t.Context())); err != nil && !errors.Is(err, gossip.ErrNameTaken) {
		t.Fatal(err)
	}
	second = listenWith(t, swimConfig("x", other), fixture.Dir(secondDir))
	testutil.Eventually(t, "both have all writes", haveKeys([]*fixture.Node{second, other}, "before", "by the first", "by the second", "after"))
	if forks := other.Status().Stats.Forks + second.Status().Stats.Forks; forks > 0 {
		t.Errorf("got %d forks, want none", forks)
	}
}

// haveKeys returns the condition that every node has all the keys.
func haveKeys(nodes []*fixture.Node, keys ...string) func() bool {
	return fixture.All(nodes, func(n *fixture.Node) bool { return len(n.Map.GetAll(keys...)) == len(keys) })
}

// mute is a transport that can stop sending its node's messages. The membership protocol keeps
// running, and so does a handoff under another name.
type mute struct {
	*swim.Transport
	on atomic.Bool
}

func (m *mute) Send(to string, ch transport.Channel, msg []byte) error {
	if m.on.Load() {
		return transport.ErrNoPeer
	}
	return m.Transport.Send(to, ch, msg)
}

func (m *mute) SendFunc(to string, size int, encode func([]byte) []byte) error {
	if m.on.Load() {
		return transport.ErrNoPeer
	}
	return m.Transport.SendFunc(to, size, encode)
}

func testReplaced(t *testing.T, protect func(*swim.Config)) {
	t.Parallel()
	var isolated atomic.Value // the address that is cut off from all others
	var log fixture.Log
	start := func(name string, removeAfter time.Duration, seeds ...*fixture.Node) (*fixture.Node, *mute) {
		t.Helper()
		cfg := swimConfig(name, seeds...)
		cfg.Cut = func(from, to string, _ transport.Channel) bool {
			return isolated.Load() == from || isolated.Load() == to
		}
		cfg.RemoveAfter = removeAfter
		protect(&cfg)
		tr := &mute{Transport: startSwim(t, cfg)}
		noCollection := func(c *gossip.Config) { c.ReportInterval = time.Hour }
		return fixture.Listen(t, name, fixture.Transport(tr), log.Use, noCollection), tr
	}
	set := func(n *fixture.Node, value string, keys ...string) {
		t.Helper()
		for _, key := range keys {
			n.Set(t, key, value)
		}
	}
	a, _ := start("a", 0)
	b, _ := start("b", 0, a)
	old, oldTransport := start("x", 0, a)
	set(old, "old", "overwritten", "changed", "deleted")
	testutil.Eventually(t, "a and b have the writes of x", haveKeys([]*fixture.Node{a, b}, "deleted"))
	equal := old.Status().Stats.Exchanges.Equal + 2 // two exchanges may have started earlier
	testutil.Eventually(t, "x knows that they do", func() bool { return old.Status().Stats.Exchanges.Equal > equal })

	isolated.Store(old.Addr())
	for _, n := range []*fixture.Node{a, b} {
		testutil.Eventually(t, "x has failed", func() bool { return n.Status().Peers == 1 })
	}
	testutil.Eventually(t, "x is alone", func() bool { return old.Status().Peers == 0 })
	set(old, "alone", "alone", "changed", "deleted")
	wrote := time.Now().UnixMilli()
	testutil.Eventually(t, "the clock has advanced", func() bool { return time.Now().UnixMilli() > wrote })
	set(a, "new", "overwritten", "changed")
	a.Delete(t, "deleted")

	replacement, newTransport := start("x", 200*time.Millisecond, a)
	testutil.Eventually(t, "the replacement has caught up", replacement.Has("changed", "new"))
	replacement.Set(t, "again", "v")
	testutil.Eventually(t, "b has the write of the replacement", b.Has("again", "v"))
	// The replacement counts as settled after its transport's next sweep, which also removes members
	// that have left. Once two have been removed, one after the other, a whole sweep has run.
	for _, name := range []string{"visitor1", "visitor2"} {
		cfg := swimConfig(name, replacement)
		protect(&cfg)
		visitor := startSwim(t, cfg)
		listed := func() bool {
			members, _ := newTransport.Members()
			return slices.ContainsFunc(members, func(m transport.Member) bool { return m.Name == name })
		}
		testutil.Eventually(t, name+" is listed", listed)
		fixture.Must(t, visitor.Close(t.Context()))
		testutil.Eventually(t, name+" is removed", func() bool { return !listed() })
	}

	oldTransport.on.Store(true) // or it might replicate its keys before it learns that it was replaced
	isolated.Store("")
	awaitNameTaken(t, old)
	testutil.Eventually(t, "the old x logs that it stopped", log.Has("node stopped"))
	if got, want := log.Lines("node stopped")[0], `keys_handed_off=3 keys_at_risk=0`; !strings.Contains(got, want) {
		t.Errorf("logged %q, want %q", got, want)
	}
	if !old.Has("alone", "alone")() {
		t.Error("the stopped node no longer shows what it wrote alone")
	}

	replacement.Set(t, "last", "v")
	for _, n := range []*fixture.Node{a, b, replacement} {
		testutil.Eventually(t, n.Name+" has the latest write", n.Has("last", "v"))
		testutil.Eventually(t, n.Name+" has what the old x wrote alone", n.Has("alone", "alone"))
		for key, want := range map[string]string{"overwritten": "new", "changed": "new", "deleted": ""} {
			if got, _ := n.Map.Get(key); got != want {
				t.Errorf("%s: %q is %q, want %q", n.Name, key, got, want)
			}
		}
	}
	if err := replacement.Err(); err != nil {
		t.Errorf("the replacement stopped: %v", err)
	}
}
