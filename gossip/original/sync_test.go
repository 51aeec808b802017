package original_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/original"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

var syncModes = []original.SyncConfig{{}, {Live: true}, {ReadOnly: true}, {WriteOnly: true}, {ReadOnly: true, Live: true}, {WriteOnly: true, Live: true}}

func TestReadingLeavesDumpUnchanged(t *testing.T) {
	t.Parallel()
	from := attach(t, new(original.Map[string]))
	for i := range 100 {
		if err := from.Set(t.Context(), fmt.Sprint(i), strings.Repeat("v", 2000)); err != nil {
			t.Fatal(err)
		}
	}
	var buf bytes.Buffer
	if err := from.Sync(t.Context(), &buf, original.SyncConfig{WriteOnly: true}); err != nil {
		t.Fatal(err)
	}
	ours := buf.String()
	unmarked := strings.Replace(ours, `,"dump":true`, "", 1) // as JavaScript and earlier releases write it
	plain := func(f *os.File) io.ReadWriter { return f }
	for name, tt := range map[string]struct {
		dump string
		wrap func(*os.File) io.ReadWriter
		cfg  original.SyncConfig
		keys int
	}{
		"file":         {unmarked, plain, original.SyncConfig{ReadOnly: true}, 100},
		"live":         {unmarked, plain, original.SyncConfig{ReadOnly: true, Live: true}, 100},
		"seeker":       {unmarked, func(f *os.File) io.ReadWriter { return struct{ io.ReadWriteSeeker }{f} }, original.SyncConfig{ReadOnly: true}, 100},
		"wrapped file": {ours, func(f *os.File) io.ReadWriter { return stream{f, f} }, original.SyncConfig{ReadOnly: true}, 100},
		"two-way":      {ours, plain, original.SyncConfig{}, 0},
	} {
		path := filepath.Join(t.TempDir(), "dump")
		if err := os.WriteFile(path, []byte(tt.dump), 0o600); err != nil {
			t.Fatal(err)
		}
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		to := attach(t, new(original.Map[string]))
		if err := to.Sync(t.Context(), tt.wrap(f), tt.cfg); (err == nil) != (tt.keys > 0) || to.Len() != tt.keys {
			t.Errorf("%s: got %d keys and %v, want %d keys", name, to.Len(), err, tt.keys)
		}
		f.Close()
		if got, err := os.ReadFile(path); err != nil || string(got) != tt.dump {
			t.Errorf("%s: the dump has changed (%v)", name, err)
		}
	}
	buffer := bytes.NewBufferString(unmarked)
	if err := attach(t, new(original.Map[string])).Sync(t.Context(), buffer, original.SyncConfig{ReadOnly: true}); err != nil || buffer.Len() > 0 {
		t.Errorf("got %v, and the buffer holds %.80q", err, buffer)
	}
}

// A peer that waits for the header gets it, even if the stream's type does not show that it is one.
func TestReadOnlyAnswersWrappedPeer(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMap(t, memnet.New(memnet.Config{}), "a")
		here, there := net.Pipe()
		defer here.Close()
		go func() {
			fmt.Fprintln(there, peerHeader)
			r := bufio.NewReader(there)
			if _, err := r.ReadString('\n'); err == nil {
				fmt.Fprintf(there, "%s\n%s\n", `[["k","v"],1,"X"]`, syncLine)
			}
			_, _ = io.Copy(io.Discard, r)
		}()
		if err := m.Sync(t.Context(), stream{here, here}, original.SyncConfig{ReadOnly: true}); err != nil || m.Len() != 1 {
			t.Errorf("got %d keys and %v, want 1 key", m.Len(), err)
		}
	})
}

// uninterruptible counts calls of Close, which do not end a blocked Read or Write.
type uninterruptible struct {
	stream
	closes atomic.Int32
}

func (s *uninterruptible) Close() error {
	s.closes.Add(1)
	return nil
}

func TestSyncGivesUpOnBlockedStream(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		m := startMap(t, memnet.New(memnet.Config{}), "a")
		blocked := func() stream {
			here, _ := net.Pipe()
			t.Cleanup(func() { here.Close() })
			return stream{here, here}
		}
		for _, cfg := range syncModes {
			for _, timeout := range []time.Duration{0, time.Second} {
				closer := &uninterruptible{stream: blocked()}
				for _, rw := range []io.ReadWriter{blocked(), closer} {
					ctx, cancel := context.WithTimeout(t.Context(), timeout)
					if err := m.Sync(ctx, rw, cfg); !errors.Is(err, context.DeadlineExceeded) {
						t.Errorf("%+v, %T, timeout %v: got %v, want the context's error", cfg, rw, timeout, err)
					}
					cancel()
				}
				if n := closer.closes.Load(); n != 1 {
					t.Errorf("%+v, timeout %v: got %d calls of Close, want 1", cfg, timeout, n)
				}
			}
		}
		closer := &uninterruptible{stream: blocked()}
		invalid := m.Sync(t.Context(), closer, original.SyncConfig{ReadOnly: true, WriteOnly: true})
		detached := new(original.Doc).Sync(t.Context(), closer, original.SyncConfig{})
		if n := closer.closes.Load(); invalid == nil || detached == nil || n != 2 {
			t.Errorf("got %v, %v, and %d calls of Close; want two errors and 2", invalid, detached, n)
		}
	})
}

// A node that has just joined sends the marker "SYNC" only after its cluster's updates.
func TestSyncWaitsUntilCaughtUp(t *testing.T) {
	for _, cfg := range []original.SyncConfig{{}, {WriteOnly: true}} {
		bubble.Test(t, func(t *testing.T) {
			network := memnet.New(memnet.Config{Faults: memnet.Faults{MinDelay: 100 * time.Millisecond, MaxDelay: 100 * time.Millisecond}})
			if err := startMap(t, network, "old").Set(t.Context(), "k", "v"); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			m := startMap(t, network, "a")
			if m.Len() != 0 {
				t.Fatal("the node has caught up too early for this test")
			}
			if got, err := exchange(t, m, cfg, peerHeader, syncLine); err != nil || len(got) != 2 {
				t.Errorf("%+v: sent %q, %v; want the update and the marker", cfg, got, err)
			}
		})
	}
}

// BenchmarkSync measures how fast an empty node receives 100,000 keys of 20 bytes, with values of
// 100 bytes, over TCP.
func BenchmarkSync(b *testing.B) {
	const keys = 100_000
	full := new(original.Map[string])
	if err := gossiptest.Start(b, "full").Node("full").Attach("document", full); err != nil {
		b.Fatal(err)
	}
	for i := range keys {
		if err := full.Set(b.Context(), fmt.Sprintf("key-%016d", i), strings.Repeat("v", 100)); err != nil {
			b.Fatal(err)
		}
	}
	for b.Loop() {
		b.StopTimer()
		empty := new(original.Map[string])
		if err := gossiptest.Start(b, "empty").Node("empty").Attach("document", empty); err != nil {
			b.Fatal(err)
		}
		ours, theirs := pipe(b)
		b.StartTimer()
		sent := make(chan error, 1)
		go func() { sent <- full.Sync(b.Context(), theirs, original.SyncConfig{}) }()
		if err := empty.Sync(b.Context(), ours, original.SyncConfig{}); err != nil {
			b.Fatal(err)
		}
		if err := <-sent; err != nil || empty.Len() != keys {
			b.Fatalf("got %v and %d keys, want %d keys", err, empty.Len(), keys)
		}
	}
	b.ReportMetric(float64(b.N*keys)/b.Elapsed().Seconds(), "updates/s")
}
