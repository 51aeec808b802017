//go:build long || race

package virtual

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testhook"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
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
		"after its end":     framed(headerFrame, `{"cluster":"scuttlebutt","node":"x","release":14}`, endFrame, ""),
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

// If a stream is cut during a transfer, both ends get an error. The next stream resumes the
// transfer.
func TestSyncCut(t *testing.T) {
	testutil.SkipIfShort(t)
	bubble.Test(t, func(t *testing.T) {
		all := startSeparate(t, "a", "b")
		a, b := all[0], all[1]
		for i := range 20_000 {
			a.Set(t, fmt.Sprint("a", i), strings.Repeat("v", 100))
			b.Set(t, fmt.Sprint("b", i), "v")
		}
		errs, cut := connect(t.Context(), a, gossip.SyncConfig{}, b, gossip.SyncConfig{}, 1<<20)
		fixture.Eventually(t, time.Minute, "b has some keys of a", func() bool { return b.Map.Len() > 25_000 })
		cut()
		for range 2 {
			if err := <-errs; !errors.Is(err, io.ErrClosedPipe) && !errors.Is(err, io.ErrUnexpectedEOF) {
				t.Errorf("Sync on a cut stream = %v, want ErrClosedPipe or ErrUnexpectedEOF", err)
			}
		}
		had := b.Map.Len()
		if had == 40_000 {
			t.Fatal("the stream was cut only after the transfer had finished")
		}
		before := b.Status().Stats.UpdatesRedundant
		again, _ := syncBoth(t.Context(), a, b, gossip.SyncConfig{})
		awaitSync(t, again)
		if !fixture.Agree(a, b)() || b.Map.Len() != 40_000 {
			t.Errorf("b has %d keys, want both nodes to agree on 40,000", b.Map.Len())
		}
		if again := b.Status().Stats.UpdatesRedundant - before; again > 2000 {
			t.Errorf("%d updates were sent again, want at most 2000", again)
		}
	})
}

// A canceled Sync returns the context's error, even if its stream has also failed.
func TestSyncCanceled(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		all := startSeparate(t, "a", "b")
		for range 20 { // which event Sync notices first is random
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

// The format of a stream, written out here so that a change to it fails these tests.
const (
	syncPreface = "scuttlebutt sync 1\n"

	headerFrame  = 'h'
	messageFrame = 'm'
	endFrame     = 'e'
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

// A foreign or damaged stream causes an error that names the problem, and does not harm the node.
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
			{framed(headerFrame, `{"cluster":"scuttlebutt","node":"x","release":14}`, messageFrame, "junk"), "malformed"},
			{framed(headerFrame, `{"cluster":"scuttlebutt","node":"x","release":14}`, '?', ""), "kind '?'"},
		} {
			if err := answer(tt.bytes); err == nil || !strings.Contains(err.Error(), tt.why) {
				t.Errorf("%q: got %v, want %q", tt.bytes, err, tt.why)
			}
		}
		if err := answer(framed(headerFrame, `{"cluster":"scuttlebutt","node":"a","release":14}`)); !errors.Is(err, gossip.ErrNameTaken) {
			t.Errorf("Sync with another node named a = %v, want ErrNameTaken", err)
		}
		errs, _ := syncBoth(t.Context(), a, b, gossip.SyncConfig{})
		awaitSync(t, errs)
		fixture.CheckInvariants(t, a)
		if !b.Has("k", "v")() || !a.Status().Clean {
			t.Error("after the invalid streams, a is dirty or no longer syncs")
		}
	})
}

// overwriteKeys writes 50 MB to the same 100 keys, and checks that slow streams do not delay the
// writes. It returns the condition that a node has the last value.
func overwriteKeys(t *testing.T, p *fixture.Node) (arrived func(*fixture.Node) func() bool) {
	t.Helper()
	value := strings.Repeat("v", 10_000)
	start := time.Now()
	for i := range 5000 {
		p.Set(t, fmt.Sprint(i%100), fmt.Sprint(value, i))
		if i%100 == 0 {
			time.Sleep(time.Millisecond)
		}
	}
	if took := time.Since(start); took > time.Second {
		t.Errorf("the writes took %v, want at most 1s", took)
	}
	return func(p *fixture.Node) func() bool { return p.Has("99", value+"4999") }
}

func checkShortQueue(t *testing.T, n *fixture.Node, peer string) {
	t.Helper()
	if got := testhook.QueuedBytes(n.Node, peer); got > 4<<20 {
		t.Errorf("%d bytes are queued for %s, want at most 4 MiB", got, peer)
	}
}

// A slow stream blocks nothing else, and its queue stays short. Updates that are overwritten before
// their turn are not sent, and the slow node still converges.
func TestSlowStream(t *testing.T) {
	testutil.SkipIfShort(t)
	bubble.Test(t, func(t *testing.T) {
		all := startSeparate(t, "a", "b")
		a, b := all[0], all[1]
		c := fixture.Start(t, memnet.New(memnet.Config{}), "c")
		ctx, cancel := context.WithCancel(t.Context())
		slow, _ := connect(ctx, a, gossip.SyncConfig{Live: true}, b, gossip.SyncConfig{Live: true}, 100_000)
		fast, _ := syncBoth(ctx, a, c, gossip.SyncConfig{Live: true})
		arrived := overwriteKeys(t, a)
		fixture.Eventually(t, time.Second, "c, whose stream is fast, has the last value", arrived(c))
		checkShortQueue(t, a, "b")
		fixture.Eventually(t, 5*time.Minute, "b converges", fixture.Agree(a, b, c))
		cancel()
		awaitCanceled(t, slow)
		awaitCanceled(t, fast)
	})
}

// The same holds for a slow follower, which does not block collection either.
func TestSlowFollower(t *testing.T) {
	testutil.SkipIfShort(t)
	bubble.Test(t, func(t *testing.T) {
		all := startSeparate(t, "a", "b", "c")
		a, b, c := all[0], all[1], all[2]
		ctx, cancel := context.WithCancel(t.Context())
		errs, _ := connect(ctx, a, feedConfig, b, followConfig, 100_000)
		end := startOneWay(t, a, c)
		arrived := overwriteKeys(t, a)
		fixture.Eventually(t, time.Second, "c has the last value", arrived(c))
		a.Delete(t, "0")
		fixture.Eventually(t, 20*time.Second, "a and c collect", func() bool { return tombstones(a, c) == 0 })
		checkShortQueue(t, a, "b")
		fixture.Eventually(t, 5*time.Minute, "b converges", fixture.Agree(a, b, c))
		end()
		cancel()
		awaitCanceled(t, errs)
	})
}
