package virtual

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var (
	feedConfig   = gossip.SyncConfig{WriteOnly: true, Live: true}
	followConfig = gossip.SyncConfig{ReadOnly: true, Live: true}
)

// collectSoon makes a cluster collect tombstones soon, and forget failed nodes soon.
func collectSoon(c *gossip.Config) { c.ReportInterval, c.RemoveAfter = time.Second, removeSoon }

const removeSoon = 10 * time.Second

// startSeparate starts nodes that have no network in common.
func startSeparate(t *testing.T, names ...string) []*fixture.Node {
	t.Helper()
	all := make([]*fixture.Node, len(names))
	for i, name := range names {
		all[i] = fixture.StartAlone(t, name, func(c *gossip.Config) { c.ReportInterval, c.RemoveAfter = time.Second, time.Minute })
	}
	return all
}

// syncBoth begins a Sync with the same options at either end of a pipe. It returns a channel with both
// results, and a function that cuts the pipe.
func syncBoth(ctx context.Context, a, b *fixture.Node, cfg gossip.SyncConfig) (errs <-chan error, cut func()) {
	return connect(ctx, a, cfg, b, cfg, 0)
}

// connect begins a Sync at either end of a pipe, from which b reads at most perSecond bytes per second;
// 0: no limit. It returns a channel with both results, and a function that cuts the pipe.
func connect(ctx context.Context, a *fixture.Node, cfgA gossip.SyncConfig, b *fixture.Node, cfgB gossip.SyncConfig, perSecond int) (errs <-chan error, cut func()) {
	here, there := net.Pipe()
	end := there
	if perSecond > 0 {
		end = slowReader{there, perSecond}
	}
	all := make(chan error, 2)
	go func() { all <- a.Sync(ctx, here, cfgA) }()
	go func() { all <- b.Sync(ctx, end, cfgB) }()
	return all, func() { _, _ = here.Close(), there.Close() }
}

// slowReader reads at most so many bytes per second.
type slowReader struct {
	net.Conn
	perSecond int
}

func (s slowReader) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b[:min(len(b), s.perSecond/10)])
	time.Sleep(time.Second / 10)
	return n, err
}

// awaitSync waits until both ends of a Sync have returned, and reports their errors.
func awaitSync(t *testing.T, errs <-chan error) {
	t.Helper()
	for range 2 {
		if err := <-errs; err != nil {
			t.Error(err)
		}
	}
}

// awaitCanceled is both, for a Sync whose context was cancelled.
func awaitCanceled(t *testing.T, errs <-chan error) {
	t.Helper()
	for range 2 {
		if err := <-errs; err != nil && !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	}
}

// startOneWay begins a live Sync in one direction, and waits until to has what from had. end stops it.
func startOneWay(t *testing.T, from, to *fixture.Node) (end func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	synced := make(chan bool)
	cfg := followConfig
	cfg.InSync = func() { close(synced) }
	errs, _ := connect(ctx, from, feedConfig, to, cfg, 0)
	select {
	case <-synced:
	case <-time.After(time.Minute):
		t.Fatal("never in sync")
	}
	return func() {
		cancel()
		awaitCanceled(t, errs)
	}
}

// tombstones counts the tombstones on nodes.
func tombstones(all ...*fixture.Node) (n int) {
	for _, p := range all {
		n += p.Status().Spaces[0].Tombstones
	}
	return n
}

// Two nodes without a network in common meet over a pipe: each has what the other had.
func TestSync(t *testing.T) {
	for _, how := range []fixture.Option{func(*gossip.Config) {}, func(c *gossip.Config) { c.RoundsOnly = true }, func(c *gossip.Config) { c.Flow = gossip.FlowAIMD }} {
		testSync(t, how)
	}
}

func testSync(t *testing.T, how fixture.Option) {
	bubble.Test(t, func(t *testing.T) {
		a, b := fixture.StartAlone(t, "a", how), fixture.StartAlone(t, "b", how)
		for i := range 5000 {
			a.Set(t, fmt.Sprint("a", i), strings.Repeat("v", 100))
		}
		b.Set(t, "b", "v")
		b.Delete(t, "b")
		b.Set(t, "c", "v")
		begin := time.Now()
		errs, _ := syncBoth(t.Context(), a, b, gossip.SyncConfig{})
		awaitSync(t, errs)
		if took := time.Since(begin); took > time.Second {
			t.Errorf("it took %v", took)
		}
		if !fixture.Agree(a, b)() || a.Map.Len() != 5001 {
			t.Errorf("they do not agree: %+v, %+v", a.Status(), b.Status())
		}
		fixture.CheckInvariants(t, a, b)
	})
}

// With Live what is written goes on to the other end at once, until one of the two has enough.
func TestSyncLive(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := startSeparate(t, "a", "b")
		a, b := all[0], all[1]
		a.Set(t, "old", "v")
		ctx, cancel := context.WithCancel(t.Context())
		here, there := net.Pipe()
		errA, errB, synced := make(chan error, 1), make(chan error, 1), make(chan bool)
		go func() { errA <- a.Sync(ctx, here, gossip.SyncConfig{Live: true, InSync: func() { close(synced) }}) }()
		go func() { errB <- b.Sync(t.Context(), there, gossip.SyncConfig{Live: true}) }()
		<-synced
		if !b.Has("old", "v")() {
			t.Error("in sync, and b lacks what a had")
		}
		a.Set(t, "k", "from a")
		fixture.Eventually(t, 50*time.Millisecond, "b has it", b.Has("k", "from a"))
		b.Set(t, "k", "from b")
		fixture.Eventually(t, 50*time.Millisecond, "a has it", a.Has("k", "from b"))
		a.Delete(t, "k")
		fixture.Eventually(t, 50*time.Millisecond, "it is deleted there", b.Has("k", ""))
		fixture.Eventually(t, 10*time.Second, "the tombstone is collected", func() bool {
			return a.Status().Spaces[0].Tombstones+b.Status().Spaces[0].Tombstones == 0
		})
		cancel()
		if err := <-errA; !errors.Is(err, context.Canceled) {
			t.Errorf("who has enough got %v", err)
		}
		if err := <-errB; err != nil {
			t.Errorf("the other end got %v", err)
		}
	})
}

// A sync that only writes makes a file; reading it gives a node what that has, and a store, too.
func TestSyncToAFile(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := startSeparate(t, "a", "b")
		a, b := all[0], all[1]
		for i := range 3000 {
			a.Set(t, fmt.Sprint(i), "v")
		}
		a.Delete(t, "7")
		var file bytes.Buffer
		fixture.Must(t, a.Sync(t.Context(), &file, gossip.SyncConfig{WriteOnly: true}))
		saved := file.Bytes()
		b.Set(t, "own", "v")
		begin := time.Now()
		fixture.Must(t, b.Sync(t.Context(), bytes.NewBuffer(saved), gossip.SyncConfig{ReadOnly: true}))
		if took := time.Since(begin); took > time.Second || b.Map.Len() != 3000 || !b.Has("7", "")() {
			t.Errorf("b has %d keys after %v", b.Map.Len(), took)
		}
		fixture.CheckInvariants(t, b)
		a.Delete(t, "8")
		a.Set(t, "9", "new")
		fixture.Must(t, a.Sync(t.Context(), bytes.NewBuffer(saved), gossip.SyncConfig{ReadOnly: true}))
		if !a.Has("8", "")() || !a.Has("9", "new")() || a.Map.Len() != 2998 {
			t.Error("an old file has brought back what was deleted or overwritten")
		}
		fixture.Eventually(t, time.Minute, "nothing keeps a from collecting", func() bool { return tombstones(a) == 0 })
		err := b.Sync(t.Context(), bytes.NewBuffer(saved[:len(saved)-1]), gossip.SyncConfig{ReadOnly: true})
		if !errors.Is(err, gossip.ErrDamaged) {
			t.Errorf("a file that was cut: %v, want ErrDamaged", err)
		}
		dir := t.TempDir()
		fixture.Must(t, gossip.Restore(t.Context(), gossip.Config{Name: "c", Dir: dir}, bytes.NewReader(saved)))
		if c := fixture.StartAlone(t, "c", fixture.Dir(dir)); c.Map.Len() != 2999 {
			t.Errorf("the store has %d keys", c.Map.Len())
		}
	})
}

// A cluster that takes a dump of another one each day has what that has, and what it has written itself.
// What either has deleted since the last one stays deleted, though both have collected it.
func TestSyncToAFileEachDay(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		here, there := memnet.New(memnet.Config{}), memnet.New(memnet.Config{})
		a, b, c := fixture.Start(t, here, "a", collectSoon), fixture.Start(t, there, "b", collectSoon), fixture.Start(t, there, "c", collectSoon)
		for i := range 100 {
			a.Set(t, fmt.Sprint(i), "v")
		}
		c.Set(t, "own", "v")
		for day := range 4 {
			var file bytes.Buffer
			begin := time.Now()
			fixture.Must(t, errors.Join(a.Sync(t.Context(), &file, gossip.SyncConfig{WriteOnly: true}), b.Sync(t.Context(), &file, gossip.SyncConfig{ReadOnly: true})))
			if took := time.Since(begin); took > time.Second {
				t.Errorf("day %d: it took %v", day, took)
			}
			want := 101 - 11*day
			fixture.Eventually(t, 10*time.Second, "c has it, too", func() bool { return fixture.Agree(b, c)() && c.Map.Len() == want })
			c.Delete(t, fmt.Sprint(day))
			for i := range 10 {
				a.Delete(t, fmt.Sprint(50+10*day+i))
			}
			fixture.Eventually(t, time.Minute, "all have collected", func() bool { return tombstones(a, b, c) == 0 })
			time.Sleep(2 * removeSoon)
		}
		fixture.CheckInvariants(t, a, b, c)
	})
}

// A dump is the state of one moment, though keys are written and deleted while it is made, again and
// again, by a node without a store. Writers do not wait for it.
func TestSyncToAFileWhileOthersWrite(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := startSeparate(t, "a")[0]
		for i := range 3 * snapshotBatch {
			a.Set(t, fmt.Sprint("key ", i), "v")
		}
		for range 3 {
			w := pairWriter{t: t, p: a}
			if err := a.Sync(t.Context(), struct {
				io.Reader
				io.Writer
			}{nil, &w}, gossip.SyncConfig{WriteOnly: true}); err != nil {
				t.Fatal(err)
			}
			old, err := gossip.OpenBackup(t.Context(), &w.Buffer)
			fixture.Must(t, err)
			var m model.Map[string]
			fixture.Must(t, old.Attach("s", &m))
			first, _ := m.Get("first")
			second, _ := m.Get("second")
			if m.Len() != a.Map.Len() || first != second || first == "" {
				t.Errorf("%d keys of %d, first is %q and second %q", m.Len(), a.Map.Len(), first, second)
			}
			fixture.CheckInvariants(t, &fixture.Node{Node: old, Name: "the dump"}, a)
			if err := errors.Join(old.Close(), a.Map.Delete(t.Context(), "first"), a.Map.Delete(t.Context(), "key 0")); err != nil {
				t.Error(err)
			}
		}
	})
}

// A stream that is cut in the middle gives an error to both ends. Another one goes on from there.
func TestSyncCut(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := startSeparate(t, "a", "b")
		a, b := all[0], all[1]
		for i := range 20_000 {
			a.Set(t, fmt.Sprint("a", i), strings.Repeat("v", 100))
			b.Set(t, fmt.Sprint("b", i), "v")
		}
		errs, cut := connect(t.Context(), a, gossip.SyncConfig{}, b, gossip.SyncConfig{}, 1<<20)
		fixture.Eventually(t, time.Minute, "b has some", func() bool { return b.Map.Len() > 25_000 })
		cut()
		for range 2 {
			if err := <-errs; !errors.Is(err, io.ErrClosedPipe) && !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Errorf("got %v", err)
			}
		}
		had := b.Map.Len()
		if had == 40_000 {
			t.Fatal("it was cut too late")
		}
		before := b.Status().Stats.UpdatesRedundant
		again, _ := syncBoth(t.Context(), a, b, gossip.SyncConfig{})
		awaitSync(t, again)
		if !fixture.Agree(a, b)() || b.Map.Len() != 40_000 {
			t.Errorf("b has %d keys", b.Map.Len())
		}
		if again := b.Status().Stats.UpdatesRedundant - before; again > 2000 {
			t.Errorf("%d updates came again", again)
		}
	})
}

// What is no Sync, or is damaged, gives an error that says so, and harms nobody.
func TestSyncBadBytes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := startSeparate(t, "a", "b")
		a, b := all[0], all[1]
		a.Set(t, "k", "v")
		answer := func(what string) error {
			here, there := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, there) }()
			go func() { _, _ = io.WriteString(there, what) }()
			return a.Sync(t.Context(), here, gossip.SyncConfig{})
		}
		for _, tt := range []struct{ bytes, why string }{
			{"GET / HTTP/1.1\r\n", `begins with "GET / HTTP/1.1`},
			{"scuttlebutt sync 2\n", `begins with "scuttlebutt sync 2`},
			{syncPreface + "h\xff\xff\xff\xff1234", "frame 0 has 4294967295 bytes"},
			{syncPreface + "h\x00\x00\x00\x021234{}", "checksum mismatch in frame 0"},
			{framed(messageFrame, "{}"), "first frame"},
			{framed(headerFrame, "[]"), "header"},
			{framed(headerFrame, `{"cluster":"other","node":"x"}`), `belongs to cluster "other"`},
			{framed(headerFrame, `{"cluster":"scuttlebutt"}`), "name has an invalid length of 0 bytes"},
			{framed(headerFrame, `{"cluster":"scuttlebutt","node":"x"}`, messageFrame, "junk"), "malformed"},
			{framed(headerFrame, `{"cluster":"scuttlebutt","node":"x"}`, '?', ""), "kind '?'"},
		} {
			if err := answer(tt.bytes); err == nil || !strings.Contains(err.Error(), tt.why) {
				t.Errorf("%q: got %v, want %q", tt.bytes, err, tt.why)
			}
		}
		if err := answer(framed(headerFrame, `{"cluster":"scuttlebutt","node":"a"}`)); !errors.Is(err, gossip.ErrNameTaken) {
			t.Errorf("another a: got %v", err)
		}
		errs, _ := syncBoth(t.Context(), a, b, gossip.SyncConfig{})
		awaitSync(t, errs)
		fixture.CheckInvariants(t, a)
		if !b.Has("k", "v")() || !a.Status().Clean {
			t.Error("something is left of it")
		}
	})
}

// The format of a stream, written out here so that a change to it fails these tests.
const (
	syncPreface     = "scuttlebutt sync 1\n"
	frameHeaderSize = 9 // kind, length, and checksum

	headerFrame    = 'h'
	messageFrame   = 'm'
	endFrame       = 'e'
	heartbeatFrame = 'b'
)

// framed returns a stream with the given frames. The arguments alternate between kind and content.
func framed(parts ...any) string {
	stream := []byte(syncPreface)
	for i := 0; i < len(parts); i += 2 {
		content := parts[i+1].(string)
		head := binary.BigEndian.AppendUint32([]byte{byte(parts[i].(rune))}, uint32(len(content)))
		summed := slices.Concat(binary.BigEndian.AppendUint64(nil, uint64(i/2)), head, []byte(content))
		head = binary.BigEndian.AppendUint32(head, crc32.Checksum(summed, crc32.MakeTable(crc32.Castagnoli)))
		stream = append(append(stream, head...), content...)
	}
	return string(stream)
}

// A Sync that is cancelled returns the context's error, also if its stream has failed by then.
func TestSyncCanceled(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := startSeparate(t, "a", "b")
		for range 20 { // which of the two is noticed first is up to chance
			ctx, cancel := context.WithCancel(t.Context())
			here, there := net.Pipe()
			go func() { _ = all[1].Sync(t.Context(), there, gossip.SyncConfig{Live: true}) }()
			err := all[0].Sync(ctx, here, gossip.SyncConfig{Live: true, InSync: func() {
				cancel()
				_ = there.Close()
				synctest.Wait()
			}})
			if !errors.Is(err, context.Canceled) {
				t.Fatalf("got %v, want the context's error", err)
			}
		}
	})
}

// A node that meets a cluster by stream only, and is away for long in between, keeps what it wrote,
// and loses what was deleted. Neither it nor its stream keeps the cluster from collecting.
func TestSyncAfterLongAbsence(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b, c := fixture.Start(t, net, "a", collectSoon), fixture.Start(t, net, "b", collectSoon), fixture.Start(t, net, "c", collectSoon)
		away := fixture.StartAlone(t, "away", collectSoon)
		away.Set(t, "its", "v")
		a.Set(t, "deleted", "v")
		fixture.Eventually(t, time.Second, "all have it", fixture.Agree(a, b, c))
		errs, _ := syncBoth(t.Context(), b, away, gossip.SyncConfig{})
		awaitSync(t, errs)
		fixture.Eventually(t, 10*time.Second, "all have both", func() bool { return c.Has("its", "v")() && away.Has("deleted", "v")() })

		c.Delete(t, "deleted", "its")
		away.Set(t, "its too", "v")
		fixture.Eventually(t, time.Minute, "the cluster has collected that", func() bool { return tombstones(a, b, c) == 0 })
		time.Sleep(100 * removeSoon) // nobody remembers it

		ctx, cancel := context.WithCancel(t.Context())
		errs, _ = syncBoth(ctx, a, away, gossip.SyncConfig{Live: true})
		fixture.Eventually(t, 10*time.Second, "all agree", fixture.Agree(a, b, c, away))
		for _, p := range []*fixture.Node{a, b, c, away} {
			if !p.Has("deleted", "")() || !p.Has("its", "")() || !p.Has("its too", "v")() {
				t.Errorf("%s shows %v", p.Name, p.Map.All())
			}
		}
		away.Delete(t, "its too")
		fixture.Eventually(t, time.Minute, "all have collected, while the stream is open", func() bool { return tombstones(a, b, c, away) == 0 && c.Map.Len() == 0 })
		cancel()
		<-errs
		<-errs
	})
}

// Two members that more nodes visit than they are collect all the same, if each visitor is declared lost
// when it has gone. It comes back with what it wrote, and without what was deleted.
func TestSyncVisitors(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, net, "a", collectSoon), fixture.Start(t, net, "b", collectSoon)
		visitors := startSeparate(t, "v0", "v1", "v2", "v3")
		visit := func(v *fixture.Node) {
			errs, _ := syncBoth(t.Context(), a, v, gossip.SyncConfig{})
			awaitSync(t, errs)
			if err := a.Retire(t.Context(), v.Name); err != nil {
				t.Error(err)
			}
		}
		a.Set(t, "old", "v")
		for _, v := range visitors {
			v.Set(t, v.Name, "v")
			visit(v)
		}
		fixture.Eventually(t, time.Minute, "b has all", fixture.Agree(a, b))
		b.Delete(t, "old", "v0")
		fixture.Eventually(t, time.Minute, "it is collected", func() bool { return tombstones(a, b) == 0 })
		time.Sleep(10 * removeSoon)
		for _, v := range visitors {
			v.Set(t, "new "+v.Name, "v")
			visit(v)
			if !v.Has("old", "")() || !v.Has("v0", "")() || !v.Has("v1", "v")() {
				t.Errorf("%s has what was deleted, or lacks something", v.Name)
			}
		}
		fixture.Eventually(t, time.Minute, "b has all", fixture.Agree(a, b))
		if b.Map.Len() != 3+len(visitors) {
			t.Errorf("b has %d keys", b.Map.Len())
		}
	})
}

// Between members of one cluster a stream is a spare one: it carries what their network does not.
func TestSyncBetweenMembers(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a, b := fixture.Start(t, net, "a", collectSoon), fixture.Start(t, net, "b", collectSoon)
		a.Set(t, "k", "v")
		ctx, cancel := context.WithCancel(t.Context())
		errs, _ := syncBoth(ctx, a, b, gossip.SyncConfig{Live: true})
		fixture.Eventually(t, time.Second, "b has it", b.Has("k", "v"))
		net.Partition([]string{"a"}, []string{"b"})
		a.Set(t, "k", "w")
		fixture.Eventually(t, time.Minute, "b has it by stream", b.Has("k", "w"))
		time.Sleep(time.Minute) // each direction opens with an exchange of its own
		b.Set(t, "k", "x")
		fixture.Eventually(t, 50*time.Millisecond, "a has it at once", a.Has("k", "x"))
		net.Partition()
		time.Sleep(time.Minute)
		b.Set(t, "k", "y")
		fixture.Eventually(t, 50*time.Millisecond, "a has it at once, by the network", a.Has("k", "y"))
		cancel()
		awaitCanceled(t, errs)
	})
}

// Clusters that have two nodes of one name cannot meet. Nor can an end that refuses the other's header.
func TestSyncRefused(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		here, there := memnet.New(memnet.Config{}), memnet.New(memnet.Config{})
		a, same := fixture.Start(t, here, "a"), fixture.Start(t, here, "same")
		time.Sleep(time.Second) // lives are told apart by when they began
		b, other := fixture.Start(t, there, "b"), fixture.Start(t, there, "same")
		same.Set(t, "k", "v")
		other.Set(t, "k", "w")
		fixture.Eventually(t, time.Minute, "they have met their own", func() bool { return a.Has("k", "v")() && b.Has("k", "w")() })
		errs, _ := syncBoth(t.Context(), a, b, gossip.SyncConfig{})
		for range 2 {
			if err := <-errs; !errors.Is(err, gossip.ErrNameTaken) {
				t.Errorf("got %v, want ErrNameTaken", err)
			}
		}
		c := fixture.StartAlone(t, "c")
		stranger := errors.New("a stranger")
		errs, _ = syncBoth(t.Context(), a, c, gossip.SyncConfig{Metadata: []byte("password"), Header: func(h gossip.SyncHeader) error {
			if string(h.Metadata) != "password" || h.Node == "c" {
				return stranger
			}
			return nil
		}})
		first, second := <-errs, <-errs
		if !errors.Is(errors.Join(first, second), stranger) || first == nil || second == nil {
			t.Errorf("got %v and %v", first, second)
		}
		if c.Map.Len() > 0 {
			t.Error("c has got something")
		}
	})
}

func TestSyncConfig(t *testing.T) {
	header := func(gossip.SyncHeader) error { return nil }
	for field, cfg := range map[string]gossip.SyncConfig{
		"ReadOnly": {ReadOnly: true, WriteOnly: true}, "InSync": {WriteOnly: true, InSync: func() {}},
		"Header": {WriteOnly: true, Header: header}, "Metadata": {Metadata: make([]byte, 64<<10+1)},
	} {
		want := "gossip: SyncConfig." + field + ": "
		if err := cfg.Validate(); err == nil || err.Error()[:len(want)] != want {
			t.Errorf("%+v: got %v, want %s…", cfg, err, want)
		}
	}
}

// Two clusters of which one has taken a dump of the other, and that both have collected deletes since,
// sync both ways: nothing that either has deleted comes back.
func TestSyncAfterBothHaveCollected(t *testing.T) {
	for _, size := range []int{1, 3} {
		for _, there := range []int{1, 2, 3} {
			t.Run(fmt.Sprint(size, " and ", there), func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					here, other := memnet.New(memnet.Config{}), memnet.New(memnet.Config{})
					var all []*fixture.Node
					for i := range size {
						all = append(all, fixture.Start(t, here, fmt.Sprint("a", i), collectSoon))
					}
					for i := range there {
						all = append(all, fixture.Start(t, other, fmt.Sprint("b", i), collectSoon))
					}
					a, b, c := all[0], all[size], all[size+there-1]
					for i := range 100 {
						a.Set(t, fmt.Sprint(i), "v")
					}
					fixture.Eventually(t, time.Minute, "a's cluster agrees", fixture.Agree(all[:size]...))
					var file bytes.Buffer
					fixture.Must(t, errors.Join(a.Sync(t.Context(), &file, gossip.SyncConfig{WriteOnly: true}), b.Sync(t.Context(), &file, gossip.SyncConfig{ReadOnly: true})))
					c.Set(t, "own", "v")
					fixture.Eventually(t, time.Minute, "c has all", fixture.HaveLen(101, c))
					c.Delete(t, "3")
					for i := range 10 {
						all[size-1].Delete(t, fmt.Sprint(50+i))
					}
					time.Sleep(3 * removeSoon) // who can collects
					ctx, cancel := context.WithCancel(t.Context())
					errs, _ := syncBoth(ctx, a, b, gossip.SyncConfig{Live: true})
					begin := time.Now()
					for time.Since(begin) < time.Minute && !(fixture.Agree(all...)() && a.Map.Len() == 90) {
						time.Sleep(100 * time.Millisecond)
					}
					if took := time.Since(begin); took >= time.Minute {
						t.Errorf("after %v a has %d keys and c %d, want 90", took, a.Map.Len(), c.Map.Len())
					}
					cancel()
					awaitCanceled(t, errs)
				})
			})
		}
	}
}

// startEmptied starts a node whose damaged store was set aside, so that it cannot catch up alone.
func startEmptied(t *testing.T, net *memnet.Network, name string) *fixture.Node {
	t.Helper()
	dir := t.TempDir()
	refill := func(c *gossip.Config) { c.Dir, c.Refill = dir, true }
	p := fixture.StartAlone(t, name, refill)
	p.Set(t, "lost", "v")
	fixture.Must(t, p.Close())
	snapshots, err := filepath.Glob(filepath.Join(dir, "snap-*"))
	fixture.Must(t, err)
	flipBit(t, snapshots[0], 100)
	return fixture.Start(t, net, name, refill)
}

// startSource starts a node that has the key "k".
func startSource(t *testing.T, net *memnet.Network) *fixture.Node {
	t.Helper()
	dir := t.TempDir()
	p := fixture.StartAlone(t, "source", fixture.Dir(dir))
	p.Set(t, "k", "v")
	fixture.Must(t, p.Close())
	return fixture.Start(t, net, "source", fixture.Dir(dir))
}

func TestSyncDumpWaitsUntilCaughtUp(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		net := memnet.New(memnet.Config{})
		a := startEmptied(t, net, "a")
		var dump bytes.Buffer
		short, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := a.Sync(short, &dump, gossip.SyncConfig{WriteOnly: true}); !errors.Is(err, context.DeadlineExceeded) || dump.Len() > 0 {
			t.Fatalf("got %v and %d bytes, want a timeout and no bytes", err, dump.Len())
		}
		done := make(chan error, 1)
		go func() { done <- a.Sync(t.Context(), &dump, gossip.SyncConfig{WriteOnly: true}) }()
		stillRunning(t, done, time.Minute)
		startSource(t, net)
		b := startSeparate(t, "b")[0]
		fixture.Must(t, errors.Join(awaitResult(t, done, time.Minute), b.Sync(t.Context(), &dump, gossip.SyncConfig{ReadOnly: true})))
		if !b.Has("k", "v")() {
			t.Error("the dump lacks the cluster's key")
		}
	})
}

func TestSyncSenderWaitsUntilCaughtUp(t *testing.T) {
	for name, sender := range map[string]gossip.SyncConfig{"WriteOnly": feedConfig, "default": {}} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				net := memnet.New(memnet.Config{})
				a, b := startEmptied(t, net, "a"), startSeparate(t, "b")[0]
				errs, _ := connect(t.Context(), a, sender, b, gossip.SyncConfig{ReadOnly: true}, 0)
				stillRunning(t, errs, 5*time.Minute)
				startSource(t, net)
				fixture.Must(t, errors.Join(awaitResult(t, errs, time.Minute), awaitResult(t, errs, time.Minute)))
				if !b.Has("k", "v")() {
					t.Error("the follower is in sync, but lacks the cluster's key")
				}
			})
		})
	}
}

// A two-way stream does not wait. It refills a node only if the other end has caught up.
func TestSyncRefills(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a, b := startEmptied(t, memnet.New(memnet.Config{}), "a"), startEmptied(t, memnet.New(memnet.Config{}), "b")
		source := startSource(t, memnet.New(memnet.Config{}))
		for _, other := range []*fixture.Node{b, source} {
			var header gossip.SyncHeader
			errs, _ := connect(t.Context(), a, gossip.SyncConfig{Header: func(h gossip.SyncHeader) error {
				header = h
				return nil
			}}, other, gossip.SyncConfig{}, 0)
			fixture.Must(t, errors.Join(awaitResult(t, errs, time.Minute), awaitResult(t, errs, time.Minute)))
			time.Sleep(time.Minute)
			if want := other == source; a.Status().Synced != want || header.CatchingUp == want {
				t.Errorf("after a stream to %s: synced = %t, want %t; header %+v", header.Node, a.Status().Synced, want, header)
			}
		}
	})
}

func TestSyncRefillsFromDump(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a, source := startEmptied(t, memnet.New(memnet.Config{}), "a"), startSource(t, memnet.New(memnet.Config{}))
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		var dump bytes.Buffer
		err := errors.Join(source.Sync(ctx, &dump, gossip.SyncConfig{WriteOnly: true}), a.Sync(ctx, &dump, gossip.SyncConfig{ReadOnly: true}), a.Synced(ctx))
		if err != nil || !a.Has("k", "v")() {
			t.Errorf("got %d keys and %v, want the dump's key", a.Map.Len(), err)
		}
	})
}
