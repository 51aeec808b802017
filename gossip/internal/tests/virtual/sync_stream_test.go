package virtual

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// syncModes lists every combination of options that selects a different behavior.
var syncModes = map[string]gossip.SyncConfig{
	"two-way": {}, "live": {Live: true}, "read": {ReadOnly: true}, "dump": {WriteOnly: true}, "follow": followConfig, "feed": feedConfig,
}

// stuckStream blocks in Read and Write until the test ends, even after it is closed.
type stuckStream struct {
	ctx         context.Context
	closeBlocks bool
	closes      atomic.Int32
}

func (s *stuckStream) Read([]byte) (int, error) {
	<-s.ctx.Done()
	return 0, io.EOF
}

func (s *stuckStream) Write(b []byte) (int, error) { return s.Read(b) }

func (s *stuckStream) Close() error {
	if s.closes.Add(1); s.closeBlocks {
		<-s.ctx.Done()
	}
	return nil
}

func TestSyncGivesUpOnBlockedStream(t *testing.T) {
	for mode, cfg := range syncModes {
		for _, kind := range []string{"no Close", "useless Close", "blocking Close"} {
			for _, want := range []error{context.Canceled, gossip.ErrClosed} {
				t.Run(fmt.Sprint(mode, "/", kind, "/", want), func(t *testing.T) {
					bubble.Test(t, func(t *testing.T) {
						a := startSeparate(t, "a")[0]
						stuck := &stuckStream{ctx: t.Context(), closeBlocks: kind == "blocking Close"}
						stream, closes := io.ReadWriter(stuck), int32(1)
						if kind == "no Close" {
							stream, closes = struct{ io.ReadWriter }{stuck}, 0
						}
						ctx, cancel := context.WithCancel(t.Context())
						defer cancel()
						if errors.Is(want, gossip.ErrClosed) {
							time.AfterFunc(time.Second, func() { _ = a.Close() })
						} else {
							time.AfterFunc(time.Second, cancel)
						}
						done := make(chan error, 1)
						go func() { done <- a.Sync(ctx, stream, cfg) }()
						if err := awaitResult(t, done, 5*time.Second); !errors.Is(err, want) || stuck.closes.Load() != closes {
							t.Errorf("got %v and %d calls of Close, want %v and %d", err, stuck.closes.Load(), want, closes)
						}
					})
				})
			}
		}
	}
}

// awaitResult waits for the result of a call of Sync.
func awaitResult(t *testing.T, done <-chan error, timeout time.Duration) error {
	t.Helper()
	select {
	case err := <-done:
		return err
	case <-time.After(timeout):
		t.Fatalf("Sync has not returned after %v", timeout)
		return nil
	}
}

// stillRunning checks that no call of Sync returns within the given time.
func stillRunning(t *testing.T, done <-chan error, d time.Duration) {
	t.Helper()
	select {
	case err := <-done:
		t.Fatalf("Sync returned %v, want it to keep running", err)
	case <-time.After(d):
	}
}

func TestSyncClosesStreamOnEarlyReturn(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := startSeparate(t, "open", "closed")
		fixture.Must(t, all[1].Close())
		for mode, cfg := range syncModes {
			invalid := cfg
			invalid.IdleTimeout = -1
			for why, call := range map[string]func(io.ReadWriter) error{
				"invalid config":   func(s io.ReadWriter) error { return all[0].Sync(t.Context(), s, invalid) },
				"canceled context": func(s io.ReadWriter) error { return all[0].Sync(canceled(), s, cfg) },
				"closed node":      func(s io.ReadWriter) error { return all[1].Sync(t.Context(), s, cfg) },
			} {
				stream := &stuckStream{ctx: t.Context()}
				if err := call(stream); err == nil || stream.closes.Load() != 1 {
					t.Errorf("%s, %s: got %v and %d calls of Close, want an error and 1", mode, why, err, stream.closes.Load())
				}
			}
		}
	})
}

// lossyConn discards what is written to it once it is cut, and does not pass on Close.
type lossyConn struct {
	net.Conn
	cut *atomic.Bool
}

func (c lossyConn) Write(b []byte) (int, error) {
	if c.cut.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (lossyConn) Close() error { return nil }

func TestSyncEndsWhenSilent(t *testing.T) {
	live := gossip.SyncConfig{Live: true}
	for name, ends := range map[string][2]gossip.SyncConfig{
		"two-way": {live, live}, "one-way": {feedConfig, followConfig}, "different timeouts": {live, {Live: true, IdleTimeout: 3 * time.Second}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				all := startSeparate(t, "a", "b")
				here, there := net.Pipe()
				defer here.Close()
				var cut atomic.Bool
				done := make(chan error, 2)
				go func() { done <- all[0].Sync(t.Context(), lossyConn{here, &cut}, ends[0]) }()
				go func() { done <- all[1].Sync(t.Context(), lossyConn{there, &cut}, ends[1]) }()
				stillRunning(t, done, 10*time.Minute)
				all[0].Set(t, "k", "v")
				fixture.Eventually(t, time.Second, "the idle stream still works", all[1].Has("k", "v"))
				cut.Store(true)
				for range 2 {
					if err := awaitResult(t, done, 40*time.Second); !errors.Is(err, gossip.ErrSilent) {
						t.Errorf("got %v, want ErrSilent", err)
					}
				}
			})
		})
	}
}

func TestSyncEndsWhenOtherEndStopsReading(t *testing.T) {
	for name, sent := range map[string]string{
		"before its header": "",
		"after its end":     framed(headerFrame, `{"cluster":"scuttlebutt","node":"x"}`, endFrame, ""),
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				a := startSeparate(t, "a")[0]
				here, there := net.Pipe()
				go func() { _, _ = io.WriteString(there, sent) }()
				done := make(chan error, 1)
				go func() { done <- a.Sync(t.Context(), here, gossip.SyncConfig{Live: true}) }()
				if err := awaitResult(t, done, time.Minute); !errors.Is(err, gossip.ErrSilent) {
					t.Errorf("got %v, want ErrSilent", err)
				}
			})
		})
	}
}

// Neither a message that takes minutes to arrive nor a slow callback counts as silence.
func TestSyncSlowIsNotSilent(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := startSeparate(t, "a", "b")
		value := strings.Repeat("v", 50_000)
		all[0].Set(t, "k", value)
		ctx, cancel := context.WithCancel(t.Context())
		slow := gossip.SyncConfig{Live: true, InSync: func() { time.Sleep(2 * time.Minute) }, Header: func(gossip.SyncHeader) error {
			time.Sleep(2 * time.Minute)
			return nil
		}}
		errs, _ := connect(ctx, all[0], gossip.SyncConfig{Live: true}, all[1], slow, 300)
		stillRunning(t, errs, 20*time.Minute)
		if !all[1].Has("k", value)() {
			t.Error("the value has not arrived")
		}
		cancel()
		awaitCanceled(t, errs)
	})
}

// An earlier release sends no heartbeats, and would reject one as an unknown frame.
func TestSyncWithoutHeartbeats(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := startSeparate(t, "a")[0]
		here, there := net.Pipe()
		go func() { _, _ = io.WriteString(there, framed(headerFrame, `{"cluster":"scuttlebutt","node":"x"}`)) }()
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 2)
		go func() { done <- a.Sync(ctx, here, gossip.SyncConfig{Live: true}) }()
		go func() {
			_, err := io.CopyN(io.Discard, there, int64(len(syncPreface)))
			for err == nil {
				var head [frameHeaderSize]byte
				if _, err = io.ReadFull(there, head[:]); err == nil {
					_, err = io.CopyN(io.Discard, there, int64(binary.BigEndian.Uint32(head[1:])))
				}
				if head[0] == heartbeatFrame {
					t.Error("got a heartbeat")
				}
			}
			done <- nil
		}()
		stillRunning(t, done, 10*time.Minute)
		cancel()
		awaitCanceled(t, done)
	})
}

func TestSyncDoesNotWriteOverDump(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		a := startSeparate(t, "a")[0]
		var dump bytes.Buffer
		name := filepath.Join(t.TempDir(), "dump")
		fixture.Must(t, errors.Join(a.Sync(t.Context(), &dump, gossip.SyncConfig{WriteOnly: true}), os.WriteFile(name, dump.Bytes(), 0o600)))
		const want = "the stream is a file, which can only hold a dump"
		for _, cfg := range []gossip.SyncConfig{{}, {Live: true}, followConfig} {
			f, err := os.OpenFile(name, os.O_RDWR, 0)
			fixture.Must(t, err)
			if err := a.Sync(t.Context(), f, cfg); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%+v: got %v, want %q", cfg, err, want)
			}
			if got, err := os.ReadFile(name); err != nil || !bytes.Equal(got, dump.Bytes()) {
				t.Fatalf("%+v: the dump has changed (%v)", cfg, err)
			}
		}
	})
}
