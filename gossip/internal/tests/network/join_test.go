package network

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
)

func mustJoin(t *testing.T, n *fixture.Node, want int, addrs ...string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	if got, err := n.Join(ctx, addrs...); got != want || err != nil {
		t.Fatalf("%s: Join(%q) = %d, %v; want %d, nil", n.Name, addrs, got, err, want)
	}
}

// Two clusters merge. When Join returns, the caller has the data of both.
func TestJoinMergesClusters(t *testing.T) {
	t.Parallel()
	a, c := fixture.Listen(t, "a", encrypted), fixture.Listen(t, "c", encrypted)
	b, d := fixture.Listen(t, "b", encrypted), fixture.Listen(t, "d", encrypted)
	mustJoin(t, b, 1, a.Addr())
	mustJoin(t, d, 1, c.Addr())
	nodes := []*fixture.Node{a, b, c, d}
	for _, n := range nodes {
		for i := range 50 {
			n.Set(t, fmt.Sprint(n.Name, i), "v")
		}
	}
	mustJoin(t, a, 1, vacantAddr(t), c.Addr(), c.Addr(), a.Addr())
	if members, keys := len(a.Members()), a.Map.Len(); members != 4 || keys != 200 || !a.Status().Synced {
		t.Errorf("after Join: %d members, %d keys, synced %v; want 4, 200, true", members, keys, a.Status().Synced)
	}
	awaitMembers(t, nodes)
	testutil.Eventually(t, "all nodes have all keys", fixture.HaveLen(200, nodes...))

	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			if n, err := a.Join(t.Context(), b.Addr(), d.Addr()); n != 2 || err != nil {
				t.Errorf("Join of two members = %d, %v; want 2, nil", n, err)
			}
		})
	}
	wg.Wait()
}

// Join ends the wait of a node whose own seeds do not answer.
func TestJoinBeforeSynced(t *testing.T) {
	t.Parallel()
	a := fixture.Listen(t, "a", encrypted)
	a.Set(t, "k", "v")
	b := fixture.Listen(t, "b", encrypted, fixture.Seeds(vacantAddr(t)), func(c *gossip.Config) { c.JoinTimeout = time.Hour })
	mustJoin(t, b, 1, a.Addr())
	testutil.Eventually(t, "b is synced", func() bool { return b.Status().Synced })
	if !b.Has("k", "v")() {
		t.Error("b is synced, but lacks the key")
	}
}

func TestJoinErrors(t *testing.T) {
	t.Parallel()
	a, b, plain := fixture.Listen(t, "a", encrypted), fixture.Listen(t, "b", encrypted), fixture.Listen(t, "plain")
	mustJoin(t, a, 0)
	mustJoin(t, a, 0, a.Addr())

	vacant := vacantAddr(t)
	n, err := a.Join(t.Context(), vacant, plain.Addr())
	if n != 0 || !errors.Is(err, gossip.ErrNotJoined) || !strings.Contains(err.Error(), vacant+": ") || !strings.Contains(err.Error(), "another key") {
		t.Errorf("Join = %d, %v; want ErrNotJoined with a cause for each address", n, err)
	}
	for _, bad := range []string{"", "host:port", "srv://", "http://host"} {
		if n, err := a.Join(t.Context(), b.Addr(), bad); n != 0 || err == nil || !strings.Contains(err.Error(), fmt.Sprintf("%q", bad)) {
			t.Errorf("Join(%q) = %d, %v; want an error that names the address", bad, n, err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if n, err := a.Join(ctx, b.Addr()); n != 0 || !errors.Is(err, context.Canceled) {
		t.Errorf("Join with a canceled context = %d, %v; want 0, Canceled", n, err)
	}
	if s := a.Status(); len(a.Members()) != 1 || len(s.FailedSeeds) > 0 {
		t.Errorf("after failed joins: members %v, failed seeds %v; want only a, and none", a.Members(), s.FailedSeeds)
	}
	fixture.Must(t, a.Close())
	if n, err := a.Join(t.Context(), b.Addr()); n != 0 || !errors.Is(err, gossip.ErrClosed) {
		t.Errorf("Join after Close = %d, %v; want 0, ErrClosed", n, err)
	}
}

// A node whose discovery fails is not synced and says why. It joins once discovery works.
func TestDiscoverRecovers(t *testing.T) {
	t.Parallel()
	a := fixture.Listen(t, "a", encrypted)
	a.Set(t, "k", "v")
	repaired := make(chan struct{})
	b := fixture.Listen(t, "b", encrypted, func(c *gossip.Config) {
		c.JoinTimeout = time.Hour
		c.Discover = func(context.Context) ([]string, error) {
			select {
			case <-repaired:
				return []string{a.Addr()}, nil
			default:
				return nil, errors.New("the registry is down")
			}
		}
	})
	want := []transport.SeedFailure{{Seed: "Config.Discover", Cause: "the registry is down"}}
	testutil.Eventually(t, "the status shows the error", func() bool { return slices.Equal(b.Status().FailedSeeds, want) })
	if b.Status().Synced {
		t.Error("b is synced before it has found its cluster")
	}
	close(repaired)
	testutil.Eventually(t, "b is synced", func() bool { return b.Status().Synced })
	if !b.Has("k", "v")() {
		t.Error("b is synced, but lacks the key")
	}
}

// A node that restarts without seeds gets its data back through Join. A duplicate of a running node
// stops instead.
func TestJoinWithKnownName(t *testing.T) {
	t.Parallel()
	a, b := fixture.Listen(t, "a", encrypted), fixture.Listen(t, "b", encrypted)
	b.Set(t, "k", "v")
	mustJoin(t, a, 1, b.Addr())

	duplicate := fixture.Listen(t, "a", encrypted)
	testutil.Eventually(t, "the duplicate stops", func() bool {
		_, err := duplicate.Join(t.Context(), b.Addr())
		return errors.Is(err, gossip.ErrNameTaken)
	})
	fixture.Must(t, a.Close())

	restarted := fixture.Listen(t, "a", encrypted)
	mustJoin(t, restarted, 1, b.Addr())
	if !restarted.Has("k", "v")() {
		t.Error("after Join, the restarted node lacks the key")
	}
}

// stoppingTransport has lost a name conflict, but has not finished stopping.
type stoppingTransport struct{ *swim.Transport }

func (stoppingTransport) Join(context.Context, ...string) (int, error) { return 0, transport.ErrClosed }
func (stoppingTransport) Err() error                                   { return swim.ErrNameTaken }

func TestJoinSaysWhyTransportIsStopping(t *testing.T) {
	t.Parallel()
	tr := startSwim(t, swim.Config{Name: "a", Bind: testutil.Loopback() + ":0"})
	a := fixture.Listen(t, "a", func(cfg *gossip.Config) { cfg.Transport = stoppingTransport{tr} })
	if _, err := a.Join(t.Context(), a.Addr()); !errors.Is(err, gossip.ErrNameTaken) || !errors.Is(err, gossip.ErrClosed) {
		t.Errorf("Join: got %v, want ErrClosed and ErrNameTaken", err)
	}
}
