//go:build system

package upgrade

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// storedPair starts a cluster of two daemons of the previous release, which has the first one's
// name as its only key.
func storedPair(t *testing.T, first, second string) (a, b *daemon) {
	t.Helper()
	a = newDaemon(t, first)
	a.flags = []string{"-data", t.TempDir()}
	a.start(previous, nil)
	b = newDaemon(t, second)
	b.flags = []string{"-data", t.TempDir()}
	b.start(previous, []string{a.gossip})

	if _, err := a.do("PUT", "/v1/kv/"+first, "v"); err != nil {
		t.Fatal(err)
	}
	awaitKeys(t, []string{first}, a, b)
	return a, b
}

func awaitKeys(t *testing.T, keys []string, daemons ...*daemon) {
	t.Helper()
	want := map[string]string{}
	for _, key := range keys {
		want[key] = "v"
	}
	for _, d := range daemons {
		gossiptest.Eventually(t, fmt.Sprint(d.name, " has the keys ", keys), func() error { return d.checkKeys(want) })
	}
}

// After an upgrade, a directory that the previous release wrote still rejoins its own cluster, but
// merges with another one only on request. The merged cluster can roll back.
func TestMovedDirectoryNeedsJoin(t *testing.T) {
	t.Parallel()
	test, worker := storedPair(t, "test", "worker")
	prod, other := storedPair(t, "prod", "other")
	restart := func(d *daemon, r release, seed *daemon) {
		d.Terminate()
		d.start(r, []string{seed.gossip})
	}
	restart(prod, current, other)
	awaitKeys(t, []string{"prod"}, prod)

	worker.Terminate()
	test.Terminate()
	worker.start(current, []string{prod.gossip})
	awaitRefusal(t, worker, prod)
	awaitKeys(t, []string{"prod"}, prod, other)

	if _, err := worker.do("POST", "/v1/join?addr="+prod.gossip, ""); err != nil {
		t.Fatal(err)
	}
	both := []string{"prod", "test"}
	awaitKeys(t, both, worker, prod, other)

	restart(worker, current, prod)
	awaitKeys(t, both, worker)
	restart(worker, previous, prod)
	awaitKeys(t, both, worker)
}

// A seed of either release refuses a daemon of the other that has another cluster's directory.
func TestUnrelatedClustersOfTwoReleases(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ seed, moved release }{{current, previous}, {previous, current}} {
		t.Run("seed="+tt.seed.name, func(t *testing.T) {
			t.Parallel()
			test, worker := storedPair(t, "test", "worker")
			prod, other := storedPair(t, "prod", "other")
			prod.Terminate()
			prod.start(tt.seed, []string{other.gossip})
			awaitKeys(t, []string{"prod"}, prod)

			worker.Terminate()
			test.Terminate()
			worker.start(tt.moved, []string{prod.gossip})
			awaitRefusal(t, worker, prod)
			awaitKeys(t, []string{"prod"}, prod, other)
		})
	}
}

// awaitRefusal waits until both daemons explain that their clusters are unrelated, and only the
// seed is ready.
func awaitRefusal(t *testing.T, moved, seed *daemon) {
	t.Helper()
	for _, d := range []*daemon{moved, seed} {
		gossiptest.Eventually(t, d.name+" explains the refusal", func() error {
			body, err := d.do("GET", "/readyz?verbose", "")
			isExplained := strings.Contains(string(body), "unrelated clusters") && strings.Contains(string(body), "kv join")
			if isReady := err == nil; !isExplained || isReady != (d == seed) {
				return errors.Join(fmt.Errorf("/readyz says %q", body), err)
			}
			return nil
		})
	}
}
