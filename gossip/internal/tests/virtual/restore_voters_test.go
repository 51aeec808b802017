//go:build long || race

// CI runs these tests only with the race detector.

package virtual

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

func inCluster(name string) fixture.Option { return func(c *gossip.Config) { c.Cluster = name } }

// startOldCluster starts the cluster "old", in which each node has set the key with its name.
func startOldCluster(t *testing.T, size int) (nodes []*fixture.Node) {
	t.Helper()
	net := memnet.New(memnet.Config{})
	for _, name := range nodeNames(size) {
		p := fixture.Start(t, net, name, inCluster("old"), collectQuickly)
		p.Set(t, name, "v")
		time.Sleep(time.Second) // the epochs must differ, because a dump pins all up to that of its writer
		nodes = append(nodes, p)
	}
	time.Sleep(10 * time.Second)
	return nodes
}

func startFromBackup(t *testing.T, net *memnet.Network, cluster, name string, backup []byte) *fixture.Node {
	t.Helper()
	cfg := gossip.Config{Name: name, Cluster: cluster, Dir: t.TempDir()}
	fixture.Must(t, gossip.Restore(t.Context(), cfg, bytes.NewReader(backup)))
	return fixture.Start(t, net, name, inCluster(cluster), fixture.Dir(cfg.Dir), collectQuickly, neverSync)
}

func mergeDumpOf(t *testing.T, from, into *fixture.Node) {
	t.Helper()
	fixture.Must(t, into.Sync(within(t, time.Hour), bytes.NewBuffer(fixture.Backup(t, from)), gossip.SyncConfig{ReadOnly: true}))
}

// wantCollects deletes a key, and checks whether p collects the tombstone.
func wantCollects(t *testing.T, p *fixture.Node, key string, want bool) {
	t.Helper()
	p.Delete(t, key)
	time.Sleep(time.Minute)
	if got := collected(p); got != want {
		t.Fatalf("%s collected the delete of %q: got %t, want %t; waiting for %q", p.Name, key, got, want, p.Status().Waiting)
	}
}

// In the new cluster, exactly its own nodes vote, whichever names they have.
func TestRestoredClusterHasOwnMajority(t *testing.T) {
	for _, names := range [][]string{{"x", "y", "z"}, {"a", "b", "c"}, {"x", "a", "b"}} {
		for _, restored := range []int{1, 3} {
			t.Run(fmt.Sprint(names, restored), func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					backup := fixture.Backup(t, startOldCluster(t, 6)[0])
					net := memnet.New(memnet.Config{})
					var nodes []*fixture.Node
					for _, name := range names[:restored] {
						nodes = append(nodes, startFromBackup(t, net, "new", name, backup))
					}
					for _, name := range names[restored:] {
						nodes = append(nodes, fixture.Start(t, net, name, inCluster("new"), collectQuickly))
					}
					wantCollects(t, nodes[0], "a", true)
					net.Partition(names[:1], names[1:])
					wantCollects(t, nodes[0], "b", false)
					wantCollects(t, nodes[1], "c", true)
					net.Heal()
					fixture.Eventually(t, 5*time.Minute, "three keys remain", fixture.HaveLen(3, nodes...))
					fixture.CheckInvariants(t, nodes...)
				})
			})
		}
	}
}

// The old nodes may still be running, so only Retire takes their votes.
func TestRestoreIntoSameClusterKeepsVoters(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		x := startFromBackup(t, memnet.New(memnet.Config{}), "old", "x", fixture.Backup(t, startOldCluster(t, 3)[0]))
		wantCollects(t, x, "a", false)
		for _, name := range nodeNames(3) {
			fixture.Must(t, x.Retire(t.Context(), name))
		}
		wantCollects(t, x, "b", true)
	})
}

// Later backups and dumps of the old cluster deliver their new writes, and no deleted key.
func TestRestoredClusterAcceptsLaterBackups(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		old, net := startOldCluster(t, 3), memnet.New(memnet.Config{})
		x := startFromBackup(t, net, "new", "x", fixture.Backup(t, old[0]))
		x.Delete(t, "a", "b")
		wantCollects(t, x, "c", true)
		old[0].Set(t, "dumped", "v")
		mergeDumpOf(t, old[0], x)
		fixture.Eventually(t, time.Minute, "the dump's write arrives", x.Has("dumped", "v"))
		old[1].Set(t, "restored", "v")
		y := startFromBackup(t, net, "new", "y", fixture.Backup(t, old[1]))
		fixture.Eventually(t, time.Minute, "the backup's write arrives", x.Has("restored", "v"))
		fixture.Eventually(t, time.Minute, "two keys remain", fixture.HaveLen(2, x, y))

		c := old[2].Status().Self
		fixture.Must(t, x.Retire(t.Context(), "c"))
		fixture.Eventually(t, time.Minute, "c is pruned", func() bool { return !x.Status().Vector.Covers(clock.Dot{Replica: c, Version: 1}) })
	})
}

func TestDumpAddsOnlyPossibleVoters(t *testing.T) {
	for _, tt := range []struct {
		cluster  string
		nodes    int
		collects bool
	}{{"new", 1, true}, {"old", 3, true}, {"old", 2, false}} {
		t.Run(fmt.Sprint(tt), func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				old, net := startOldCluster(t, 4), memnet.New(memnet.Config{})
				for _, p := range old[2:] { // two voters remain
					fixture.Must(t, p.Close())
					time.Sleep(time.Minute)
				}
				var x *fixture.Node
				for i := range tt.nodes {
					x = fixture.Start(t, net, fmt.Sprint("x", i), inCluster(tt.cluster), collectQuickly)
				}
				mergeDumpOf(t, old[0], x)
				wantCollects(t, x, "a", tt.collects)
			})
		})
	}
}

// A dump must not give a minority the majority, even if its writers have the names of the unreachable nodes.
func TestDumpExcludesNoKnownNode(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		old, net := startOldCluster(t, 2), memnet.New(memnet.Config{})
		fixture.Start(t, net, "a", collectQuickly)
		fixture.Start(t, net, "b", collectQuickly)
		x := fixture.Start(t, net, "x", collectQuickly)
		time.Sleep(10 * time.Second)
		net.Partition([]string{"x"}, []string{"a", "b"})
		time.Sleep(time.Minute)
		mergeDumpOf(t, old[0], x)
		wantCollects(t, x, "a", false)
	})
}
