package swim_test

import (
	"context"
	"errors"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"weak"

	"github.com/hashicorp/memberlist"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

// handler calls a function for each line of any level.
type handler func(msg string)

func (handler) Enabled(context.Context, slog.Level) bool        { return true }
func (h handler) Handle(_ context.Context, r slog.Record) error { h(r.Message); return nil }
func (h handler) WithAttrs([]slog.Attr) slog.Handler            { return h }
func (h handler) WithGroup(string) slog.Handler                 { return h }

// closed is a transport that was closed while its memberlist suspected a peer: a timer of
// that runs on.
type closed struct {
	memberlist weak.Pointer[memberlist.Memberlist]
	transport  weak.Pointer[swim.Transport]
	late       *atomic.Int64 // callbacks after Close
}

// closeEarly closes a transport whose callbacks know it, and forgets it.
func closeEarly(t *testing.T, nw network) closed {
	t.Helper()
	var tr atomic.Pointer[swim.Transport]
	var over atomic.Bool
	late := new(atomic.Int64)
	note := func() {
		if over.Load() {
			late.Add(1)
		}
		if tr := tr.Load(); tr != nil {
			tr.Members()
		}
	}
	cfg := nw.config("a")
	cfg.SuspicionMult = 40 // 4 s
	cfg.Logger = slog.New(handler(func(string) { note() }))
	cfg.Cut = func(_, _ string, _ transport.Channel) bool { note(); return false }
	a, err := swim.Start(context.Background(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	tr.Store(a)
	c := closed{a.Memberlist(), weak.Make(a), late}
	b := start(t, nw.config("b", a.Addr()))
	await(t, a, "b", transport.Alive)
	reaches(t, b, a, "a") // there is a link
	kill(b)
	await(t, a, "b", transport.Suspect)
	kill(a)
	over.Store(true)
	return c
}

// TestCloseFrees: what memberlist has under way keeps nothing of a closed transport in memory,
// and calls and logs nothing when it comes to its end.
func TestCloseFrees(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		c := closeEarly(t, nw)
		testutil.Eventually(t, "the transport is freed", func() bool {
			runtime.GC()
			return c.transport.Value() == nil
		})
		if c.memberlist.Value() == nil {
			t.Error("memberlist had ended by then: that shows nothing")
		}
		time.Sleep(time.Minute) // virtual time: the suspicion ends
		testutil.Eventually(t, "memberlist has ended", func() bool {
			runtime.GC()
			return c.memberlist.Value() == nil
		})
		if n := c.late.Load(); n > 0 {
			t.Errorf("%d callbacks after Close", n)
		}
	})
}

// TestHandlerCallsTransport: the handler of Config.Logger may call the transport that logs,
// whatever it logs, and be slow.
func TestHandlerCallsTransport(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		var a atomic.Pointer[swim.Transport]
		var calls atomic.Int64
		cfg := nw.config("a")
		cfg.Logger = slog.New(handler(func(string) {
			if tr := a.Load(); tr != nil {
				tr.Members()
				tr.Counters()
				_ = tr.Send("b", transport.Stream, []byte("hello"))
				_ = tr.Send("b", transport.Datagram, []byte("hello"))
				tr.Links(nil)
				calls.Add(1)
			}
			time.Sleep(5 * time.Millisecond) // slow
		}))
		a.Store(start(t, cfg))
		for range 3 { // comes and goes: memberlist logs that under its lock
			b := start(t, nw.config("b", a.Load().Addr()))
			await(t, a.Load(), "b", transport.Alive)
			reaches(t, a.Load(), b, "b")
			kill(b)
			await(t, a.Load(), "b", transport.Failed)
		}
		if calls.Load() == 0 {
			t.Error("nothing was logged: that shows nothing")
		}
	})
}

// TestCloseWaits: Close returns after Config.LeaveTimeout when no peer answers, with everything
// stopped; other calls of it return with the first.
func TestCloseWaits(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		cfg := nw.config("a")
		cfg.LeaveTimeout = 300 * time.Millisecond
		cfg.SuspicionMult = 1000 // b is believed alive all the time
		a := start(t, cfg)
		b := start(t, nw.config("b", a.Addr()))
		await(t, a, "b", transport.Alive)
		reaches(t, a, b, "b")
		silent := nw.silent()
		a.Route(func(string) string { return silent })
		begin := time.Now()
		var wg sync.WaitGroup
		for range 3 {
			wg.Go(func() {
				_ = a.Close(context.Background())
				if _, ok := <-a.Receive(); ok {
					t.Error("something is received after Close")
				}
				if err := a.Send("b", transport.Stream, nil); !errors.Is(err, transport.ErrClosed) {
					t.Errorf("Send after Close = %v, want %v", err, transport.ErrClosed)
				}
			})
		}
		wg.Wait()
		if took := time.Since(begin); took != cfg.LeaveTimeout {
			t.Errorf("Close took %v, want %v: nobody had answered", took, cfg.LeaveTimeout)
		}
	})
}
