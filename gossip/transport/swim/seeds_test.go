//go:build long || race

package swim_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// An SRV seed stands for all of its targets, whatever their priority, and is resolved again for each
// attempt. A target that does not resolve does not hide the others.
func TestSRVSeed(t *testing.T) {
	const seed = "srv://_gossip._tcp.example."
	names := serveNames(t, netip.MustParseAddr("127.0.0.1"))
	a, b, node := start(t, realConfig("a")), start(t, realConfig("b")), start(t, realConfig("node", seed))
	failsWith := func(cause string) {
		t.Helper()
		testutil.Eventually(t, "the seed fails with: "+cause, func() error {
			if f := node.FailedSeeds(); len(f) != 1 || f[0].Seed != seed || !strings.Contains(f[0].Cause, cause) {
				return fmt.Errorf("FailedSeeds = %v", f)
			}
			return nil
		})
	}
	failsWith("the name does not resolve")
	names.setSRV(net.SRV{Target: "."})
	failsWith("name no host")
	missing := net.SRV{Target: "missing.example.", Port: 1}
	names.setSRV(missing)
	failsWith("missing.example")

	portOf := func(n *testNode) uint16 { return netip.MustParseAddrPort(n.Addr()).Port() }
	names.setSRV(missing, net.SRV{Target: "a.example.", Port: portOf(a)}, net.SRV{Target: "b.example.", Port: portOf(b), Priority: 9})
	await(t, node, "a", transport.Alive)
	await(t, node, "b", transport.Alive)
	if n, err := start(t, realConfig("late")).Join(t.Context(), seed); n != 2 || err != nil {
		t.Errorf("Join(%q) = %d, %v; want 2, nil", seed, n, err)
	}
}

// Discover is called again and again, and each result replaces the previous one.
func TestDiscover(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		type result struct {
			seeds []string
			err   error
		}
		var current atomic.Pointer[result]
		current.Store(&result{})
		cfg := nw.config("node")
		cfg.Discover = func(context.Context) ([]string, error) {
			r := current.Load()
			return r.seeds, r.err
		}
		a, b, node := start(t, nw.config("a")), start(t, nw.config("b")), start(t, cfg)
		for _, tt := range []struct {
			result
			cause   string // of the only failure, or empty for none
			members int
		}{
			{result{}, "", 1},
			{result{err: errors.New("the registry is down")}, "the registry is down", 1},
			{result{seeds: []string{"not a host"}}, `"not a host"`, 1},
			{result{seeds: []string{node.Addr()}}, "", 1},
			{result{[]string{"", a.Addr()}, errors.New("incomplete")}, "", 2},
			{result{seeds: []string{b.Addr()}}, "", 3}, // although the node has a peer
			{result{}, "", 3},
		} {
			current.Store(&tt.result)
			time.Sleep(2 * time.Second)
			failed := node.FailedSeeds()
			if tt.cause == "" && len(failed) > 0 || tt.cause != "" && (len(failed) != 1 || !strings.Contains(failed[0].Cause, tt.cause)) {
				t.Errorf("result %v: FailedSeeds = %v, want the cause %q", tt.result, failed, tt.cause)
			}
			if got := liveNames(node); len(got) != tt.members {
				t.Errorf("result %v: members are %q, want %d", tt.result, got, tt.members)
			}
		}
	})
}

// A Discover that outlasts every attempt delays no other seed, and its result is still used.
func TestSlowDiscover(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		a, b := start(t, nw.config("a")), start(t, nw.config("b"))
		var running atomic.Int32
		cfg := nw.config("node", a.Addr())
		cfg.Discover = func(ctx context.Context) ([]string, error) {
			defer running.Add(-1)
			if n := running.Add(1); n > 1 {
				t.Errorf("%d calls of Discover overlap", n)
			}
			select {
			case <-time.After(10 * time.Second):
				return []string{b.Addr()}, nil
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
		begin := time.Now()
		node := start(t, cfg)
		if got := liveNames(node); len(got) != 2 || time.Since(begin) > time.Second {
			t.Errorf("Start took %v and found %q, want it to find a at once", time.Since(begin), got)
		}
		await(t, node, "b", transport.Alive)

		testutil.Eventually(t, "Discover is running again", func() bool { return running.Load() == 1 })
		begin = time.Now()
		if kill(node); running.Load() != 0 || time.Since(begin) > time.Second {
			t.Errorf("Close took %v and left %d calls running, want it to cancel them", time.Since(begin), running.Load())
		}
	})
}

// An address that never answers holds up Join only until the context ends or the transport stops.
func TestJoinIsInterrupted(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		a, node, silent := start(t, nw.config("a")), start(t, nw.config("node")), nw.silent()
		join := func(want int, wantErr error, addrs ...string) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			begin := time.Now()
			if n, err := node.Join(ctx, addrs...); n != want || !errors.Is(err, wantErr) || time.Since(begin) > time.Second {
				t.Errorf("Join(%q) = %d, %v after %v; want %d, %v within 1s", addrs, n, err, time.Since(begin), want, wantErr)
			}
		}
		join(0, context.DeadlineExceeded, silent)
		join(1, nil, silent, a.Addr())
		time.AfterFunc(100*time.Millisecond, func() { kill(node) })
		join(0, transport.ErrClosed, silent)
		join(0, transport.ErrClosed, a.Addr())
	})
}

func TestJoinAddsNoSeeds(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		node, cfg := start(t, nw.config("node")), nw.config("late")
		cfg.Bind = nw.NewAddr().String()
		if n, err := node.Join(t.Context(), cfg.Bind); n != 0 || !errors.Is(err, transport.ErrNotJoined) {
			t.Errorf("Join = %d, %v; want 0, ErrNotJoined", n, err)
		}
		start(t, cfg)
		time.Sleep(5 * time.Second)
		if got := liveNames(node); len(got) != 1 {
			t.Errorf("members are %q, want only the node itself", got)
		}
	})
}

// A node that has stopped waiting names a silent seed, although the exchange has not timed out.
func TestSilentSeedFailsWhenTheWaitEnds(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		seed := nw.silent()
		a := start(t, nw.defaults("a", seed))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		<-a.AwaitSeeds(ctx)

		if got := a.FailedSeeds(); len(got) != 1 || got[0].Seed != seed {
			t.Errorf("FailedSeeds = %v, want %s", got, seed)
		}
	})
}
