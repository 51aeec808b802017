package network

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Two processes of one name that could not see each other when they started: when
// a third connects them the later one stops by itself and says why; the earlier one
// goes on, and nobody else is disturbed.
func TestNamesakesMeetLater(t *testing.T) {
	t.Parallel()
	first, firstMap := startQuick(t, "x")
	later, laterMap := startQuick(t, "x")
	ctx := t.Context()
	if err := errors.Join(firstMap.Set(ctx, "first", "v"), laterMap.Set(ctx, "later", "v")); err != nil {
		t.Fatal(err)
	}
	c, cMap := startQuick(t, "c", first.Status().Addr)
	_, dMap := startQuick(t, "d", c.Status().Addr, later.Status().Addr)

	select {
	case <-later.Done():
	case <-time.After(testutil.Timeout):
		t.Fatal("the later x goes on")
	}
	if err := later.Err(); !errors.Is(err, gossip.ErrNameTaken) || !errors.Is(err, gossip.ErrClosed) {
		t.Errorf("later.Err() = %v, want ErrNameTaken and ErrClosed", err)
	}
	if err := laterMap.Set(ctx, "k", "v"); !errors.Is(err, gossip.ErrNameTaken) {
		t.Errorf("Set on the later x: %v, want ErrNameTaken", err)
	}
	if err := first.Err(); err != nil {
		t.Errorf("the first x stopped: %v", err)
	}
	if err := firstMap.Set(ctx, "after", "v"); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "c and d have what the first x writes", func() bool {
		_, one := cMap.Get("after")
		_, two := dMap.Get("after")
		return one && two
	})

	// A third x is refused, unless the first is too busy to answer in time. In that case the third
	// has replaced it, and exactly one of the two stops when they meet.
	third, err := gossip.Start(ctx, gossip.Config{Name: "x", Bind: testutil.Loopback() + ":0", Join: []string{c.Status().Addr}})
	if err == nil {
		defer third.Close()
		testutil.Eventually(t, "one x stops", func() bool { return third.Err() != nil || first.Err() != nil })
		if err = third.Err(); err == nil && errors.Is(first.Err(), gossip.ErrNameTaken) {
			return
		}
	}
	if !errors.Is(err, gossip.ErrNameTaken) {
		t.Errorf("the third x: %v, want ErrNameTaken", err)
	}
	if err := first.Err(); err != nil {
		t.Errorf("the first x stopped: %v", err)
	}
}

// startQuick starts a node whose membership exchanges lists every second.
func startQuick(t *testing.T, name string, join ...string) (*gossip.Node, *model.Map[string]) {
	t.Helper()
	cfg := swimConfig(name)
	cfg.Join = join
	n, err := gossip.Start(t.Context(), gossip.Config{Name: name, Transport: startSwim(t, cfg)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() }) // it may have stopped
	m := new(model.Map[string])
	if err := n.Attach("s", m); err != nil {
		t.Fatal(err)
	}
	return n, m
}

// Two copies of one folder are started at the same time on two machines, where no lock keeps them
// apart. When they meet, the later one ends and says why. The first goes on, and nothing is lost:
// what the other wrote is there when it is started again.
func TestTwoCopiesTogether(t *testing.T) {
	t.Parallel()
	ctx, dir := t.Context(), t.TempDir()
	folders := []string{filepath.Join(dir, "first"), filepath.Join(dir, "second")}
	open := func(name, folder string, join ...string) (*gossip.Node, *model.Map[string]) {
		t.Helper()
		cfg := swimConfig(name)
		cfg.Join = join
		n, err := gossip.Start(ctx, gossip.Config{Name: name, Transport: startSwim(t, cfg), Dir: folder})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Close() }) // it may have stopped
		m := new(model.Map[string])
		if err := n.Attach("s", m); err != nil {
			t.Fatal(err)
		}
		return n, m
	}
	origin, m := open("x", folders[0])
	if err := errors.Join(m.Set(ctx, "before", "v"), origin.Close(), os.CopyFS(folders[1], os.DirFS(folders[0]))); err != nil {
		t.Fatal(err)
	}

	first, firstMap := open("x", folders[0])
	second, secondMap := open("x", folders[1])
	if one, two := first.Status().Self, second.Status().Self; one == two {
		t.Errorf("both write as %v", one)
	}
	if err := errors.Join(firstMap.Set(ctx, "by the first", "v"), secondMap.Set(ctx, "by the second", "v")); err != nil {
		t.Fatal(err)
	}
	other, otherMap := open("other", "", first.Status().Addr, second.Status().Addr)
	select {
	case <-second.Done():
	case <-time.After(testutil.Timeout):
		t.Fatal("both go on")
	}
	if err := second.Err(); !errors.Is(err, gossip.ErrNameTaken) {
		t.Errorf("the second ends with %v, want ErrNameTaken", err)
	}
	if err := firstMap.Set(ctx, "after", "v"); err != nil {
		t.Errorf("the first does not write any more: %v", err)
	}
	testutil.Eventually(t, "what the first wrote is elsewhere", func() bool { return has(otherMap, "before", "by the first", "after") })

	if err := errors.Join(second.Close(), first.Leave(ctx)); err != nil && !errors.Is(err, gossip.ErrNameTaken) {
		t.Fatal(err)
	}
	again, againMap := open("x", folders[1], other.Status().Addr)
	for _, m := range []*model.Map[string]{againMap, otherMap} {
		testutil.Eventually(t, "all is there", func() bool { return has(m, "before", "by the first", "by the second", "after") })
	}
	if forks := other.Status().Stats.Forks + again.Status().Stats.Forks; forks > 0 {
		t.Errorf("%d updates had two contents", forks)
	}
}

// has reports whether a map has all of these keys.
func has(m *model.Map[string], keys ...string) bool {
	for _, key := range keys {
		if _, ok := m.Get(key); !ok {
			return false
		}
	}
	return true
}

// island is an address that can be cut off from all others.
type island struct {
	mu  sync.Mutex
	cut string
}

func (i *island) set(addr string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.cut = addr
}

func (i *island) loses(from, to string, _ transport.Channel) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return from == i.cut || to == i.cut
}

// mute is a transport that can cease to send a node's messages. Membership goes on, and so does
// who comes back from it under another name.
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

// stopped is a log that passes on what the line says that a node stopped, but for the error.
type stopped struct {
	slog.Handler
	said chan<- string
}

func (s stopped) Enabled(context.Context, slog.Level) bool { return true }

func (s stopped) WithAttrs([]slog.Attr) slog.Handler { return s }

func (s stopped) Handle(_ context.Context, r slog.Record) error {
	if r.Message == "node stopped" {
		var all []string
		r.Attrs(func(a slog.Attr) bool {
			if a.Key != "error" {
				all = append(all, a.String())
			}
			return true
		})
		s.said <- strings.Join(all, ", ")
	}
	return nil
}

// A node that was cut off, and replaced under its name, ends when it is back. The others get what
// it wrote alone, and what they have overwritten or deleted since then does not come back.
func TestReplacedNodeEnds(t *testing.T) {
	t.Parallel()
	t.Run("plain", func(t *testing.T) { testReplaced(t, func(*swim.Config) {}) })
	t.Run("certificates", func(t *testing.T) {
		ca := gossiptest.NewAuthority()
		testReplaced(t, func(c *swim.Config) { c.TLS = ca.Config(c.Name) }) // a new one for each process
	})
}

func testReplaced(t *testing.T, protect func(*swim.Config)) {
	t.Parallel()
	var i island
	var last *mute                // the transport of the node that was started last
	var removeAfter time.Duration // of the next transport
	said := make(chan string, 1)
	open := func(name string, join ...string) (*gossip.Node, *model.Map[string]) {
		t.Helper()
		cfg := swimConfig(name)
		cfg.Join, cfg.Cut = join, i.loses
		cfg.RemoveAfter = removeAfter
		protect(&cfg)
		last = &mute{Transport: startSwim(t, cfg)}
		n, err := gossip.Start(t.Context(), gossip.Config{
			Name: name, Transport: last, Logger: slog.New(stopped{slog.DiscardHandler, said}),
			ReportInterval: time.Hour, // no delete is collected
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Close() }) // it may have stopped
		m := new(model.Map[string])
		if err := n.Attach("s", m); err != nil {
			t.Fatal(err)
		}
		return n, m
	}
	set := func(m *model.Map[string], value string, keys ...string) {
		t.Helper()
		for _, key := range keys {
			if err := m.Set(t.Context(), key, value); err != nil {
				t.Fatal(err)
			}
		}
	}
	holds := func(m *model.Map[string], key, value string) func() bool {
		return func() bool { v, _ := m.Get(key); return v == value }
	}
	a, am := open("a")
	b, bm := open("b", a.Status().Addr)
	old, oldMap := open("x", a.Status().Addr)
	oldTransport := last
	set(oldMap, "old", "overwritten", "changed", "deleted")
	for _, m := range []*model.Map[string]{am, bm} {
		testutil.Eventually(t, "all have what x wrote", holds(m, "deleted", "old"))
	}
	equal := old.Status().Stats.Exchanges.Equal
	testutil.Eventually(t, "x knows that", func() bool { return old.Status().Stats.Exchanges.Equal > equal+2 }) // two may have begun before

	i.set(old.Status().Addr)
	for _, n := range []*gossip.Node{a, b} {
		testutil.Eventually(t, "x has failed", func() bool { return n.Status().Peers == 1 })
	}
	testutil.Eventually(t, "x is alone", func() bool { return old.Status().Peers == 0 })
	set(oldMap, "alone", "alone", "changed", "deleted")
	wrote := time.Now().UnixMilli()
	testutil.Eventually(t, "timestamps are later", func() bool { return time.Now().UnixMilli() > wrote })
	set(am, "new", "overwritten", "changed")
	if err := am.Delete(t.Context(), "deleted"); err != nil {
		t.Fatal(err)
	}
	removeAfter = 200 * time.Millisecond
	again, againMap := open("x", a.Status().Addr)
	testutil.Eventually(t, "the other x has what there is", holds(againMap, "changed", "new"))
	set(againMap, "v", "again")
	testutil.Eventually(t, "others have what it writes", holds(bm, "again", "v"))
	// The replacement counts as settled after its transport's next sweep, which also removes members
	// that have left. Once two have been removed, one after the other, a whole sweep has run.
	for _, name := range []string{"visitor1", "visitor2"} {
		cfg := swimConfig(name)
		cfg.Join = []string{again.Status().Addr}
		protect(&cfg)
		visitor := startSwim(t, cfg)
		listed := func() bool {
			members, _ := last.Members()
			return slices.ContainsFunc(members, func(m transport.Member) bool { return m.Name == name })
		}
		testutil.Eventually(t, name+" is listed", listed)
		if err := visitor.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
		testutil.Eventually(t, name+" is removed", func() bool { return !listed() })
	}
	oldTransport.on.Store(true) // else it may get rid of its keys before it hears that it was replaced
	i.set("")
	select {
	case <-old.Done():
	case <-time.After(testutil.Timeout):
		t.Fatal("the x that was replaced goes on")
	}
	if err := old.Err(); !errors.Is(err, gossip.ErrNameTaken) {
		t.Errorf("old.Err() = %v, want ErrNameTaken", err)
	}
	if got, want := <-said, "keys handed over=3, keys that only it may have=0"; got != want {
		t.Errorf("its log says %q, want %q", got, want)
	}
	if !holds(oldMap, "alone", "alone")() {
		t.Error("what it wrote alone cannot be read from it any more")
	}
	set(againMap, "v", "last")
	for name, m := range map[string]*model.Map[string]{"a": am, "b": bm, "x": againMap} {
		testutil.Eventually(t, name+" has what is written now", holds(m, "last", "v"))
		testutil.Eventually(t, name+" has what the first x wrote alone", holds(m, "alone", "alone"))
		for key, want := range map[string]string{"overwritten": "new", "changed": "new", "deleted": ""} {
			if !holds(m, key, want)() {
				t.Errorf("%s has the old value of %q again", name, key)
			}
		}
	}
	if err := again.Err(); err != nil {
		t.Errorf("the replacement stopped: %v", err)
	}
}
