//go:build long || race

package swim_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/swim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A storedSite starts nodes whose directories outlast them. All have the same cluster name.
type storedSite struct {
	network
	dir string
}

func withStoredSite(t *testing.T, f func(t *testing.T, s storedSite)) {
	t.Helper()
	dir := t.TempDir()
	virtual(t, func(t *testing.T, nw network) { f(t, storedSite{nw, dir}) })
}

// A storedNode is a node of a storedSite.
type storedNode struct {
	*fixture.Node
	log   fixture.Log
	seeds atomic.Pointer[[]string]
}

// tryStart starts a node whose transport joins the seeds first. With discovers, it also has the
// seeds that findSeeds supplies.
func (s storedSite) tryStart(name string, discovers bool, seeds ...string) (*storedNode, error) {
	n := &storedNode{Node: &fixture.Node{Name: name}}
	n.findSeeds()
	cfg := swim.Config{Name: name, Bind: s.NewAddr().String(), Join: seeds, RemoveAfter: time.Minute}
	if discovers {
		cfg.Discover = func(context.Context) ([]string, error) { return *n.seeds.Load(), nil }
	}
	tr := start(s.t, s.attach(cfg))

	var err error
	n.Node.Node, err = gossip.Start(s.t.Context(), gossip.Config{
		Name: name, Transport: tr.Transport, Dir: filepath.Join(s.dir, name), Sync: gossip.SyncNever,
		RemoveAfter: time.Minute, Logger: n.log.Logger(),
	})
	if err != nil {
		return nil, errors.Join(err, tr.Close(s.t.Context()))
	}
	s.t.Cleanup(func() { _ = n.Crash() })
	return n, n.Attach("s", &n.Map)
}

func (n *storedNode) findSeeds(addrs ...string) { n.seeds.Store(&addrs) }

// start starts a node, and waits until it is synced.
func (s storedSite) start(name string, seeds ...string) *storedNode {
	s.t.Helper()
	n, err := s.tryStart(name, false, seeds...)
	fixture.Must(s.t, err)
	fixture.Must(s.t, n.syncedWithin(time.Minute))
	return n
}

// startThenJoin starts a node that has its guard before it contacts the seeds, as it does with the
// built-in transport.
func (s storedSite) startThenJoin(name string, seeds ...string) *storedNode {
	s.t.Helper()
	n, err := s.tryStart(name, true)
	fixture.Must(s.t, err)
	n.findSeeds(seeds...)
	return n
}

// pair starts a cluster of two nodes, which has the first one's name as its only key.
func (s storedSite) pair(first, second string) (a, b *storedNode) {
	s.t.Helper()
	a = s.start(first)
	b = s.start(second, a.Addr())
	a.Set(s.t, first, "v")
	s.awaitKeys(1, a, b)
	return a, b
}

func (s storedSite) stop(nodes ...*storedNode) {
	s.t.Helper()
	for _, n := range nodes {
		fixture.Must(s.t, n.Close())
	}
}

func (s storedSite) awaitKeys(want int, nodes ...*storedNode) {
	s.t.Helper()
	for _, n := range nodes {
		fixture.Eventually(s.t, time.Minute, fmt.Sprintf("%s has %d keys", n.Name, want), fixture.HaveLen(want, n.Node))
	}
}

func (n *storedNode) syncedWithin(d time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	return n.Synced(ctx)
}

// refusal returns the node's problem of the kind unrelated, or zero.
func (n *storedNode) refusal() transport.Problem {
	for _, p := range n.Status().Problems {
		if p.Kind == transport.ProblemUnrelated {
			return p
		}
	}
	return transport.Problem{}
}

func (s storedSite) checkExplains(n, other *storedNode) {
	s.t.Helper()
	p := n.refusal()
	if p.Addr != other.Addr() || !strings.Contains(p.Text, other.Name) || !strings.Contains(p.Text, "Node.Join") {
		s.t.Errorf("%s has the problem %#v, want one that names %s at %s, and Node.Join", n.Name, p, other.Name, other.Addr())
	}
	if !n.log.Has("refused to merge")() {
		s.t.Errorf("%s has not logged the refusal:\n%s", n.Name, &n.log)
	}
}

func TestMovedDirectoryIsRefused(t *testing.T) {
	t.Parallel()
	withStoredSite(t, func(t *testing.T, s storedSite) {
		s.stop(s.pair("test", "worker"))
		prod, other := s.pair("prod-0", "prod-1")
		worker := s.startThenJoin("worker", prod.Addr())

		err := worker.syncedWithin(2 * time.Minute)
		if !errors.Is(err, gossip.ErrUnrelated) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Synced returned %v, want ErrUnrelated and the context's error", err)
		}
		s.checkExplains(worker, prod)
		s.checkExplains(prod, worker)
		if len(prod.Members()) != 2 || len(worker.Members()) != 1 {
			t.Errorf("the members are %v and %v, want two and one", prod.Members(), worker.Members())
		}

		// A Join that is in flight does not lift the check for the seed.
		ctx, cancel := context.WithTimeout(t.Context(), 40*time.Second)
		defer cancel()
		for silent := s.silent(); ctx.Err() == nil; {
			if n, _ := worker.Join(ctx, silent); n != 0 {
				t.Fatal("a silent address has answered")
			}
		}
		s.awaitKeys(1, prod, other, worker)

		// An empty node that has both sides as its seeds does not connect them.
		added := s.startThenJoin("prod-2", worker.Addr(), prod.Addr())
		fixture.Must(t, added.syncedWithin(time.Minute))
		time.Sleep(time.Minute)
		s.awaitKeys(1, prod, added, worker)

		_, err = worker.Join(t.Context(), prod.Addr())
		fixture.Must(t, errors.Join(err, worker.syncedWithin(time.Minute)))
		s.awaitKeys(2, prod, other, added, worker)
		for _, n := range []*storedNode{prod, worker} {
			if p := n.refusal(); p.Kind != "" {
				t.Errorf("after Join, %s still has the problem %v", n.Name, p)
			}
		}
	})
}

// The directory may be the seed, and the cluster the one that dials.
func TestMovedSeedIsRefused(t *testing.T) {
	t.Parallel()
	withStoredSite(t, func(t *testing.T, s storedSite) {
		s.stop(s.pair("test", "worker"))
		first := s.start("prod-0")
		prod := s.startThenJoin("prod-1", first.Addr())
		first.Set(t, "prod", "v")
		s.awaitKeys(1, prod)

		worker := s.start("worker")
		prod.findSeeds(first.Addr(), worker.Addr())
		time.Sleep(time.Minute)
		s.checkExplains(worker, prod)
		s.checkExplains(prod, worker)
		s.awaitKeys(1, first, prod, worker)

		// The cluster still admits new nodes, and the problem ends with its cause.
		s.awaitKeys(1, s.startThenJoin("prod-2", prod.Addr()))
		s.stop(worker)
		fixture.Eventually(t, 2*time.Minute, "the problem ends", func() bool { return prod.refusal().Kind == "" })
	})
}

// The cluster lists the node before it can refuse it. That must not make the two look related.
func TestMovedDirectoryWithSuppliedTransport(t *testing.T) {
	t.Parallel()
	withStoredSite(t, func(t *testing.T, s storedSite) {
		s.stop(s.pair("test", "worker"))
		prod, other := s.pair("prod-0", "prod-1")
		for _, pause := range []time.Duration{0, 0, 10 * time.Second, 3 * time.Minute} {
			time.Sleep(pause)
			if _, err := s.tryStart("worker", false, prod.Addr()); !errors.Is(err, gossip.ErrUnrelated) {
				t.Fatalf("after a pause of %v, Start returned %v, want ErrUnrelated", pause, err)
			}
		}
		s.awaitKeys(1, prod, other)

		worker := s.start("worker")
		_, err := worker.Join(t.Context(), prod.Addr())
		fixture.Must(t, err)
		s.awaitKeys(2, prod, other, worker)
	})
}

// Members that don't answer may belong to an unrelated cluster.
func TestCheckMembersNeedsAnAnswer(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		a := start(t, nw.config("a"))
		b := start(t, nw.config("b", a.Addr()))
		fixture.Must(t, b.CheckMembers(t.Context()))

		kill(a.Transport)
		if err := b.CheckMembers(t.Context()); err == nil {
			t.Error("CheckMembers returned nil, although the only member is silent")
		}
	})
}

func TestRecoveriesStillMerge(t *testing.T) {
	t.Parallel()
	for name, script := range map[string]func(t *testing.T, s storedSite){
		"all others were replaced": func(t *testing.T, s storedSite) {
			a, away := s.pair("a", "away")
			s.stop(away)
			for i := range 40 { // more names than a claim holds
				next := s.start(fmt.Sprint("n", i), a.Addr())
				fixture.Must(t, a.Leave(t.Context()))
				a = next
			}
			a.Set(t, "later", "v")
			time.Sleep(5 * time.Minute)

			away = s.start("away", a.Addr())
			s.awaitKeys(2, away)
		},
		"the cluster is new, and has only presence values": func(t *testing.T, s storedSite) {
			s.stop(s.pair("old", "survivor"))
			a := s.start("a")
			b := s.start("b", a.Addr())
			var status model.Presence[string]
			fixture.Must(t, errors.Join(a.Attach("status", &status), status.Set(t.Context(), "up")))
			s.awaitKeys(1, s.startThenJoin("survivor", a.Addr()), a, b)
		},
		"a lone writer has restarted": func(t *testing.T, s storedSite) {
			lone := s.start("lone")
			lone.Set(t, "lone", "v")
			s.stop(lone)
			a, b := s.pair("a", "b")
			s.awaitKeys(2, s.startThenJoin("lone", a.Addr()), a, b)
		},
		"halves have booted apart": func(t *testing.T, s storedSite) {
			a, b := s.pair("a", "b")
			c := s.start("c")
			d := s.startThenJoin("d", c.Addr())
			c.Set(t, "c", "v")
			s.awaitKeys(1, d)
			d.findSeeds(a.Addr())
			s.awaitKeys(2, a, b, c, d)
		},
		"new nodes have written while they waited for their seeds": func(t *testing.T, s storedSite) {
			s.stop(s.pair("a", "b"))
			a := s.start("a")
			missing := []string{s.silent(), s.silent()}
			c, err := s.tryStart("c", true, missing...)
			fixture.Must(t, err)
			d, err := s.tryStart("d", false, append(missing, c.Addr())...)
			fixture.Must(t, err)
			d.Set(t, "early", "v")
			s.awaitKeys(1, c)
			c.findSeeds(a.Addr())
			s.awaitKeys(2, a, c, d)
		},
		"a backup is restored under a new name": func(t *testing.T, s storedSite) {
			a, _ := s.pair("a", "b")
			backup := bytes.NewReader(fixture.Backup(t, a.Node))
			fixture.Must(t, gossip.Restore(t.Context(), gossip.Config{Name: "c", Dir: filepath.Join(s.dir, "c")}, backup))
			a.Set(t, "later", "v")
			s.awaitKeys(2, s.startThenJoin("c", a.Addr()))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withStoredSite(t, script)
		})
	}
}

// refusingGuard refuses every claim.
type refusingGuard struct{}

func (refusingGuard) Claim() []byte               { return slices.Repeat([]byte{0xff}, transport.MaxClaim) }
func (refusingGuard) Refuses([]byte) bool         { return true }
func (refusingGuard) Report(string, []byte, bool) {}

// A node without a guard sends no claim, and ignores those that it receives.
func TestGuardOnOneSide(t *testing.T) {
	t.Parallel()
	virtual(t, func(t *testing.T, nw network) {
		guarded := func(name string, join ...string) *testNode {
			cfg := nw.config(name, join...)
			cfg.Guard = refusingGuard{}
			return start(t, cfg)
		}
		a := guarded("a")
		b := start(t, nw.config("b", a.Addr()))
		await(t, a, "b", transport.Alive)
		guarded("c", b.Addr())
		await(t, b, "c", transport.Alive)

		failed := guarded("d", a.Addr()).FailedSeeds()
		if len(failed) != 1 || !failed[0].Foreign {
			t.Errorf("between two guards, the failed seeds are %+v, want a foreign one", failed)
		}
	})
}
