package gossip

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/logqueue"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// lineHandler calls a function for each line of any level.
type lineHandler func(msg string)

func (lineHandler) Enabled(context.Context, slog.Level) bool { return true }

func (h lineHandler) Handle(_ context.Context, r slog.Record) error { h(r.Message); return nil }

func (h lineHandler) WithAttrs([]slog.Attr) slog.Handler { return h }

func (h lineHandler) WithGroup(string) slog.Handler { return h }

// startReal starts a node on loopback, closed when the test ends.
func startReal(t *testing.T, name string, m *model.Map[string], change func(*Config)) *Node {
	t.Helper()
	cfg := Config{Name: name, Bind: testutil.Loopback() + ":0", Interval: 50 * time.Millisecond}
	if change != nil {
		change(&cfg)
	}
	n, err := Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.Close() }) // the test may have closed it
	if err := n.Attach("s", m); err != nil {
		t.Fatal(err)
	}
	return n
}

// A handler may write to the node that logs, read it, and be slow, whatever is logged.
func TestHandlerCallsItsNode(t *testing.T) {
	t.Parallel()
	var a atomic.Pointer[Node]
	var m model.Map[string]
	var calls atomic.Int64
	n := startReal(t, "a", &m, func(c *Config) {
		c.Logger = slog.New(lineHandler(func(msg string) {
			n := a.Load()
			if n == nil {
				return
			}
			_ = m.TrySet(context.Background(), "log", msg)
			_ = m.Set(context.Background(), "last", msg)
			_ = m.Delete(context.Background(), "log")
			n.Members()
			n.Status()
			calls.Add(1)
		}))
	})
	a.Store(n)
	for range 3 { // peers come, send what is dropped, and leave
		var b model.Map[string]
		other := startReal(t, "b", &b, func(c *Config) { c.Join = []string{n.Status().Addr} })
		testutil.Eventually(t, "b sees it", func() bool { _, ok := b.Get("last"); return ok })
		for range 100 {
			_ = other.transport.Send("a", transport.Stream, []byte("junk"))
			n.drop(transport.ErrQueueFull)
		}
		if err := other.Leave(t.Context()); err != nil {
			t.Error(err)
		}
	}
	set(t, &m, "k", "v")
	if calls.Load() == 0 {
		t.Error("nothing was logged: that shows nothing")
	}
}

// A handler may close the node that logs: that takes a second.
func TestHandlerClosesItsNode(t *testing.T) {
	t.Parallel()
	var a atomic.Pointer[Node]
	var m model.Map[string]
	n := startReal(t, "a", &m, func(c *Config) {
		c.Logger = slog.New(lineHandler(func(string) {
			if n := a.Load(); n != nil {
				_ = n.Close()
			}
		}))
	})
	a.Store(n)
	n.drop(wire.ErrCluster)
	<-n.Done()
	if err := n.Close(); !errors.Is(err, ErrClosed) {
		t.Errorf("second Close = %v, want %v", err, ErrClosed)
	}
}

// Close waits for a function given to Update that is under way: what it returns is written.
func TestCloseWaitsForWrites(t *testing.T) {
	t.Parallel()
	var m model.Map[string]
	n := startReal(t, "a", &m, nil)
	begun, let, wrote, closed := make(chan struct{}), make(chan struct{}), make(chan error, 1), make(chan error, 1)
	go func() {
		wrote <- m.Update(context.Background(), "k", func(string, bool) string {
			close(begun)
			<-let
			return "v"
		})
	}()
	<-begun
	go func() { closed <- n.Close() }()
	<-n.patience.Done() // Close has begun
	select {
	case <-closed:
		t.Error("Close has not waited")
	default:
	}
	close(let)
	if err := errors.Join(<-closed, <-wrote); err != nil || !has(&m, "k", "v")() {
		t.Errorf("Close and Update: %v; want no error, and the value to be there", err)
	}
}

// Close waits for the handler to have had the last lines, but no more than a second.
func TestCloseWaitsForHandler(t *testing.T) {
	for _, tt := range []struct {
		each, want time.Duration
		lines      int // that it gets
	}{
		{10 * time.Millisecond, 200 * time.Millisecond, 20},
		{time.Hour, logqueue.Patience, 1},
	} {
		bubble.Test(t, func(t *testing.T) {
			lines := 0
			n := startOn(t, memnet.New(memnet.Config{}), "a", func(c *Config) {
				c.Logger = slog.New(lineHandler(func(msg string) {
					if msg == "line" {
						lines++
						time.Sleep(tt.each) // virtual time
					}
				}))
			})
			synctest.Wait()
			for range 20 {
				n.log.Info("line")
			}
			start := time.Now()
			if err := n.Close(); err != nil {
				t.Error(err)
			}
			if took := time.Since(start); took != tt.want {
				t.Errorf("Close took %v with a handler that takes %v for each of 20 lines, want %v", took, tt.each, tt.want)
			}
			time.Sleep(100 * time.Hour) // virtual time
			synctest.Wait()
			if lines != tt.lines {
				t.Errorf("the handler had %d lines, want %d", lines, tt.lines)
			}
		})
	}
}

// Every reason to drop a message is counted, and logged under the name that it has there, once
// a second.
func TestDroppedIsLimited(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		n := startOn(t, memnet.New(memnet.Config{}), "a", func(c *Config) {
			c.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		})
		all := map[string]error{
			"version": wire.ErrVersion, "cluster": wire.ErrCluster, "malformed": wire.ErrMalformed, "refused": engine.ErrMessage,
			"no_peer": transport.ErrNoPeer, "queue_full": transport.ErrQueueFull, "too_large": transport.ErrTooLarge,
			"closed": transport.ErrClosed, "send": errors.New("anything else"),
		}
		for range 25 { // 2.5 s
			for _, err := range all {
				n.drop(err)
			}
			time.Sleep(100 * time.Millisecond) // virtual time
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		if len(all) != int(reasons) {
			t.Errorf("%d reasons are tried, there are %d", len(all), reasons)
		}
		for name, err := range all {
			if got := n.counters.dropped[reasonOf(err)].Load(); got != 25 || reasonOf(err).String() != name {
				t.Errorf("%v was counted %d times as %v, want 25 times as %s", err, got, reasonOf(err), name)
			}
			if got := strings.Count(log.String(), "reason="+name+" "); got != 3 {
				t.Errorf("%s was logged %d times in 2.5 s, want 3", name, got)
			}
		}
	})
}
