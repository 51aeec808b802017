package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Two nodes without a network in common meet over a pipe: each has what the other had.
func TestSync(t *testing.T) {
	for _, how := range []func(*Config){func(*Config) {}, func(c *Config) { c.RoundsOnly = true }, func(c *Config) { c.Flow = FlowAIMD }} {
		testSync(t, how)
	}
}

func testSync(t *testing.T, how func(*Config)) {
	bubble.Test(t, func(t *testing.T) {
		a, b := startOn(t, memnet.New(memnet.Config{}), "a", how), startOn(t, memnet.New(memnet.Config{}), "b", how)
		for i := range 5000 {
			set(t, &a.m, fmt.Sprint("a", i), strings.Repeat("v", 100))
		}
		set(t, &b.m, "b", "v")
		remove(t, &b.m, "b")
		set(t, &b.m, "c", "v")
		begin := time.Now()
		errs, _ := meet(t, t.Context(), a, b, SyncConfig{})
		both(t, errs)
		if took := time.Since(begin); took > time.Second {
			t.Errorf("it took %v", took)
		}
		if !agree(a, b)() || a.m.Len() != 5001 {
			t.Errorf("they do not agree: %+v, %+v", a.Status(), b.Status())
		}
		if err := errors.Join(a.check(), b.check()); err != nil {
			t.Error(err)
		}
	})
}

// With Live what is written goes on to the other end at once, until one of the two has enough.
func TestSyncLive(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := loners(t, "a", "b")
		a, b := all[0], all[1]
		set(t, &a.m, "old", "v")
		ctx, cancel := context.WithCancel(t.Context())
		here, there := net.Pipe()
		errA, errB, synced := make(chan error, 1), make(chan error, 1), make(chan bool)
		go func() { errA <- a.Sync(ctx, here, SyncConfig{Live: true, InSync: func() { close(synced) }}) }()
		go func() { errB <- b.Sync(t.Context(), there, SyncConfig{Live: true}) }()
		<-synced
		if !has(&b.m, "old", "v")() {
			t.Error("in sync, and b lacks what a had")
		}
		set(t, &a.m, "k", "from a")
		eventually(t, 50*time.Millisecond, "b has it", has(&b.m, "k", "from a"))
		set(t, &b.m, "k", "from b")
		eventually(t, 50*time.Millisecond, "a has it", has(&a.m, "k", "from b"))
		remove(t, &a.m, "k")
		eventually(t, 50*time.Millisecond, "it is deleted there", has(&b.m, "k", ""))
		eventually(t, 10*time.Second, "the tombstone is collected", func() bool {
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
		all := loners(t, "a", "b")
		a, b := all[0], all[1]
		for i := range 3000 {
			set(t, &a.m, fmt.Sprint(i), "v")
		}
		remove(t, &a.m, "7")
		var file bytes.Buffer
		if err := a.Sync(t.Context(), &file, SyncConfig{WriteOnly: true}); err != nil {
			t.Fatal(err)
		}
		saved := file.Bytes()
		set(t, &b.m, "own", "v")
		begin := time.Now()
		if err := b.Sync(t.Context(), bytes.NewBuffer(saved), SyncConfig{ReadOnly: true}); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(begin); took > time.Second || b.m.Len() != 3000 || !has(&b.m, "7", "")() {
			t.Errorf("b has %d keys after %v", b.m.Len(), took)
		}
		if err := b.check(); err != nil {
			t.Error(err)
		}
		remove(t, &a.m, "8")
		set(t, &a.m, "9", "new")
		if err := a.Sync(t.Context(), bytes.NewBuffer(saved), SyncConfig{ReadOnly: true}); err != nil {
			t.Fatal(err)
		}
		if !has(&a.m, "8", "")() || !has(&a.m, "9", "new")() || a.m.Len() != 2998 {
			t.Error("an old file has brought back what was deleted or overwritten")
		}
		eventually(t, time.Minute, "nothing keeps a from collecting", func() bool { return dead(a) == 0 })
		err := b.Sync(t.Context(), bytes.NewBuffer(saved[:len(saved)-1]), SyncConfig{ReadOnly: true})
		if !errors.Is(err, ErrDamaged) {
			t.Errorf("a file that was cut: %v, want ErrDamaged", err)
		}
		dir := t.TempDir()
		if err := Restore(t.Context(), Config{Name: "c", Dir: dir}, bytes.NewReader(saved)); err != nil {
			t.Fatal(err)
		}
		if c := startOn(t, memnet.New(memnet.Config{}), "c", storedIn(dir)); c.m.Len() != 2999 {
			t.Errorf("the store has %d keys", c.m.Len())
		}
	})
}

// A cluster that takes a dump of another one each day has what that has, and what it has written itself.
// What either has deleted since the last one stays deleted, though both have collected it.
func TestSyncToAFileEachDay(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		here, there := memnet.New(memnet.Config{}), memnet.New(memnet.Config{})
		a, b, c := startOn(t, here, "a", quick), startOn(t, there, "b", quick), startOn(t, there, "c", quick)
		for i := range 100 {
			set(t, &a.m, fmt.Sprint(i), "v")
		}
		set(t, &c.m, "own", "v")
		for day := range 4 {
			var file bytes.Buffer
			begin := time.Now()
			if err := errors.Join(a.Sync(t.Context(), &file, SyncConfig{WriteOnly: true}), b.Sync(t.Context(), &file, SyncConfig{ReadOnly: true})); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(begin); took > time.Second {
				t.Errorf("day %d: it took %v", day, took)
			}
			want := 101 - 11*day
			eventually(t, 10*time.Second, "c has it, too", func() bool { return agree(b, c)() && c.m.Len() == want })
			remove(t, &c.m, fmt.Sprint(day))
			for i := range 10 {
				remove(t, &a.m, fmt.Sprint(50+10*day+i))
			}
			eventually(t, time.Minute, "all have collected", func() bool { return dead(a, b, c) == 0 })
			time.Sleep(2 * quickAway) // virtual time
		}
		if err := errors.Join(a.check(), b.check(), c.check()); err != nil {
			t.Error(err)
		}
	})
}

// A dump is the state of one moment, though keys are written and deleted while it is made, again and
// again, by a node without a store. Writers do not wait for it.
func TestSyncToAFileWhileOthersWrite(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := loners(t, "a")[0]
		for i := range 3 * scanned {
			set(t, &a.m, fmt.Sprint("key ", i), "v")
		}
		for range 3 {
			w := pairWriter{t: t, p: a}
			if err := a.Sync(t.Context(), struct {
				io.Reader
				io.Writer
			}{nil, &w}, SyncConfig{WriteOnly: true}); err != nil {
				t.Fatal(err)
			}
			old, err := OpenBackup(t.Context(), &w.Buffer)
			if err != nil {
				t.Fatal(err)
			}
			var m model.Map[string]
			attach(t, old, "s", &m)
			first, _ := m.Get("first")
			second, _ := m.Get("second")
			if m.Len() != a.m.Len() || first != second || first == "" {
				t.Errorf("%d keys of %d, first is %q and second %q", m.Len(), a.m.Len(), first, second)
			}
			if err := errors.Join(old.check(), old.Close(), a.check(), a.m.Delete(t.Context(), "first"), a.m.Delete(t.Context(), "key 0")); err != nil {
				t.Error(err)
			}
		}
	})
}

// A slow stream holds nobody up, and little waits for it. What is overwritten before its turn comes is
// not sent: in the end the slow node has all that counts.
func TestSyncSlowly(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := loners(t, "a", "b")
		a, b := all[0], all[1]
		c := startOn(t, memnet.New(memnet.Config{}), "c")
		ctx, cancel := context.WithCancel(t.Context())
		slow, _ := connect(ctx, a, SyncConfig{Live: true}, b, SyncConfig{Live: true}, 100_000)
		fast, _ := meet(t, ctx, a, c, SyncConfig{Live: true})
		arrived := overwrite(t, a)
		eventually(t, time.Second, "c, whose stream is fast, has all", arrived(c))
		if n := a.streams.to("b").queue.waiting(); n > 4<<20 {
			t.Errorf("%d bytes wait", n)
		}
		eventually(t, 5*time.Minute, "b has all that counts", agree(a, b, c))
		cancel()
		stopped(t, slow)
		stopped(t, fast)
	})
}

// A stream that is cut in the middle gives an error to both ends. Another one goes on from there.
func TestSyncCut(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := loners(t, "a", "b")
		a, b := all[0], all[1]
		for i := range 20_000 {
			set(t, &a.m, fmt.Sprint("a", i), strings.Repeat("v", 100))
			set(t, &b.m, fmt.Sprint("b", i), "v")
		}
		errs, cut := connect(t.Context(), a, SyncConfig{}, b, SyncConfig{}, 1<<20)
		eventually(t, time.Minute, "b has some", func() bool { return b.m.Len() > 25_000 })
		cut()
		for range 2 {
			if err := <-errs; !errors.Is(err, io.ErrClosedPipe) && !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Errorf("got %v", err)
			}
		}
		had := b.m.Len()
		if had == 40_000 {
			t.Fatal("it was cut too late")
		}
		before := b.Status().Stats.UpdatesRedundant
		again, _ := meet(t, t.Context(), a, b, SyncConfig{})
		both(t, again)
		if !agree(a, b)() || b.m.Len() != 40_000 {
			t.Errorf("b has %d keys", b.m.Len())
		}
		if again := b.Status().Stats.UpdatesRedundant - before; again > 2000 {
			t.Errorf("%d updates came again", again)
		}
	})
}

// What is no Sync, or is damaged, gives an error that says so, and harms nobody.
func TestSyncBadBytes(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := loners(t, "a", "b")
		a, b := all[0], all[1]
		set(t, &a.m, "k", "v")
		answer := func(what string) error {
			here, there := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, there) }()
			go func() { _, _ = io.WriteString(there, what) }()
			return a.Sync(t.Context(), here, SyncConfig{})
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
			{framed(headerFrame, `{"cluster":"scuttlebutt","node":"x"}`, frameKind('?'), ""), "kind '?'"},
		} {
			if err := answer(tt.bytes); err == nil || !strings.Contains(err.Error(), tt.why) {
				t.Errorf("%q: got %v, want %q", tt.bytes, err, tt.why)
			}
		}
		if err := answer(framed(headerFrame, `{"cluster":"scuttlebutt","node":"a"}`)); !errors.Is(err, ErrNameTaken) {
			t.Errorf("another a: got %v", err)
		}
		errs, _ := meet(t, t.Context(), a, b, SyncConfig{})
		both(t, errs)
		if !has(&b.m, "k", "v")() || a.check() != nil || !a.Status().Clean {
			t.Error("something is left of it")
		}
	})
}

// framed returns a stream with these frames: kind, content, and so on.
func framed(parts ...any) string {
	w := frameWriter{buf: []byte(syncPreface)}
	for i := 0; i < len(parts); i += 2 {
		w.add(parts[i].(frameKind), func(b []byte) []byte { return append(b, parts[i+1].(string)...) })
	}
	return string(w.buf)
}

// A Sync that is cancelled returns the context's error, also if its stream has failed by then.
func TestSyncCancelled(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := loners(t, "a", "b")
		for range 20 { // which of the two is noticed first is up to chance
			ctx, cancel := context.WithCancel(t.Context())
			here, there := net.Pipe()
			go func() { _ = all[1].Sync(t.Context(), there, SyncConfig{Live: true}) }()
			err := all[0].Sync(ctx, here, SyncConfig{Live: true, InSync: func() {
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
