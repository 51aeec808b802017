package group_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

func withMetrics(r prometheus.Registerer) func(*group.HostConfig) {
	return func(c *group.HostConfig) { c.Metrics = r }
}

func files(t *testing.T, dir string) (names []string) {
	entries, err := os.ReadDir(dir)
	fixture.Must(t, err)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// Each group reaches its members, and no one else.
func TestReplicatesAmongMembers(t *testing.T) {
	inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
		c.net.Tap(func(from, to string, _ transport.Channel, msg []byte) {
			if bytes.Contains(msg, []byte("value of")) {
				t.Errorf("a message of the parents from %s to %s has a group's data", from, to)
			}
		})
		registry := prometheus.NewRegistry()
		a, b, x, outsider := c.start("a"), c.start("b"), c.start("x"), c.start("outsider", withMetrics(registry))
		euA, usA := a.sync("eu", cfg), a.sync("us", cfg)
		eu, us := euA.fill("eu", 300), usA.fill("us", 300)
		euB, usX := b.sync("eu", cfg), x.sync("us", cfg)
		euB.mustHave(eu)
		usX.mustHave(us)

		start := time.Now()
		maps.Copy(eu, euB.fill("late", 1))
		fixture.Must(t, euB.Confirm(within(t, time.Minute), gossip.All))
		if euA.mustHave(eu); time.Since(start) > 500*time.Millisecond {
			t.Errorf("a write took %v of virtual time, want it to be sent at once", time.Since(start))
		}
		usA.mustHave(us)
		outsider.awaitMembers("eu", "a+* b+*")
		outsider.awaitMembers("us", "a+* x+*")
		if got := outsider.Groups(); !slices.Equal(got, []string{"eu", "us"}) || group.HostOf(outsider.node) != outsider.Host {
			t.Errorf("Groups = %q, want eu and us, from the node's host", got)
		}
		time.Sleep(5 * time.Minute)
		if got := fixture.Sum(t, registry, "scuttlebutt_group_bytes_total"); got != 0 || outsider.node.Status().Calls.Accepted > 0 || files(t, c.dirs["outsider"]) != nil {
			t.Errorf("the outsider has exchanged %v bytes, accepted calls, or stored files", got)
		}
	})
}

func TestAdmit(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		rule, registry := group.Config{Admit: func(node string) bool { return node != "intruder" }}, prometheus.NewRegistry()
		a, b, intruder := c.start("a").sync("g", rule), c.start("b").sync("g", rule), c.start("intruder", withMetrics(registry))
		want := a.fill("k", 10)
		_, err := intruder.Join(t.Context(), "g", rule)
		wantError(t, "Join", err, group.ErrNotAdmitted)

		r := intruder.join("g", inMemory)
		own := r.fill("forged", 1)
		delete(want, "k0")
		fixture.Must(t, a.m.Delete(t.Context(), "k0"))
		wantError(t, "Synced", r.Synced(within(t, 5*time.Minute)), context.DeadlineExceeded)
		r.mustHave(own)
		a.mustHave(want)
		b.mustHave(want)
		if got := fixture.Sum(t, registry, "scuttlebutt_group_bytes_total", `direction="received"`); got != 0 {
			t.Errorf("the intruder has received %v bytes", got)
		}
		if s := a.Status(); s.Spaces[0].Tombstones != 0 || s.Peers != 1 {
			t.Errorf("a has %d tombstones and %d peers, want 0 and 1", s.Spaces[0].Tombstones, s.Peers)
		}
	})
}

// A member that leaves at once hands off the data that only it has to a new member that is still empty.
func TestLeaveHandsOff(t *testing.T) {
	inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
		a, b := c.start("a"), c.start("b")
		first := a.sync("g", cfg)
		want := first.fill("k", 2000)
		wantError(t, "Leave", first.Leave(t.Context()), group.ErrLastMember)
		maps.Copy(want, first.fill("still writable", 1))

		second := b.join("g", cfg)
		fixture.Eventually(t, time.Minute, "a has a peer", func() bool { return len(a.Members("g")) == 2 })
		fixture.Must(t, first.Leave(within(t, time.Minute)))
		second.mustHave(want)
		if got := files(t, c.dirs["a"]); got != nil || a.Stored() != nil || a.Group("g") != nil {
			t.Errorf("after Leave, a has the files %q and the stored groups %q", got, a.Stored())
		}
		a.awaitMembers("g", "b+*")
		wantError(t, "a second Leave", first.Leave(t.Context()), gossip.ErrClosed)
		a.sync("g", cfg).mustHave(want)
	})
}

// A peer that is listed as live, but cannot be reached, is no reason to erase a copy.
func TestLeaveInAPartition(t *testing.T) {
	inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
		a, b := c.start("a").sync("g", cfg), c.start("b").sync("g", cfg)
		time.Sleep(time.Second)
		c.net.Partition([]string{"a"})
		want := a.fill("k", 10)
		wantError(t, "Leave", a.Leave(t.Context()), gossip.ErrNotHandedOver, group.ErrLastMember)
		a.mustHave(want)
		c.net.Partition()
		b.await(want)
		fixture.Must(t, a.Leave(within(t, time.Minute)))
	})
}

// A newcomer that fails to leave still becomes a holder once it has the data.
func TestLeavingNewcomerBecomesHolder(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b := c.start("a"), c.start("b")
		a.sync("g", inMemory).fill("k", 1)
		b.awaitMembers("g", "a+*")
		c.net.Partition([]string{"a"})
		r := b.join("g", inMemory)
		wantError(t, "HandOff", errors.Join(r.HandOff(within(t, time.Second)), r.Synced(t.Context())), gossip.ErrClosed)
		c.net.Partition()
		b.awaitMembers("g", "a+* b+*")
	})
}

func TestDrop(t *testing.T) {
	inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
		a, b := c.start("a"), c.start("b")
		r := a.sync("g", cfg)
		r.fill("k", 10)
		b.awaitMembers("g", "a+*")
		fixture.Must(t, r.Drop(t.Context()))
		b.awaitMembers("g", "")
		if got := files(t, c.dirs["a"]); got != nil {
			t.Errorf("after Drop, a has the files %q", got)
		}
		b.sync("g", cfg).mustHave(nil)
	})
}

// Newcomers wait for the holder however it is down, even if they have each other and restart.
func TestNewcomersWaitForHolder(t *testing.T) {
	for name, stop := range map[string]func(*host, *replica){
		"crash":        func(h *host, _ *replica) { h.crash() },
		"group closed": func(h *host, r *replica) { _ = r.Close(); _ = h.Close(); _ = h.node.Leave(h.t.Context()) },
		"parent left":  func(h *host, _ *replica) { _ = h.node.Leave(h.t.Context()); _ = h.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				a, b, x := c.start("a"), c.start("b"), c.start("x")
				r := a.sync("g", stored)
				want := r.fill("k", 10)
				b.awaitMembers("g", "a+*")
				stop(a, r)
				first := b.join("g", stored)
				x.join("g", stored)
				wantError(t, "Synced", first.Synced(within(t, time.Minute)), context.DeadlineExceeded)
				x.crash()
				second := c.start("x").join("g", stored)
				wantError(t, "Synced after a restart", second.Synced(within(t, 30*time.Minute)), gossip.ErrStalled)
				b.awaitMembers("g", "a* b+ x+")

				a = c.start("a")
				if got := a.Stored(); !slices.Equal(got, []string{"g"}) {
					t.Fatalf("Stored = %q, want g", got)
				}
				wantError(t, "Synced before the holder joins", first.Synced(within(t, time.Minute)), gossip.ErrStalled)
				a.join("g", stored)
				for _, r := range []*replica{first, second} {
					fixture.Must(t, r.Synced(within(t, 2*time.Minute)))
					r.mustHave(want)
				}
			})
		})
	}
}

func TestForget(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, other := c.start("a"), c.start("b"), c.start("other")
		a.sync("alone", stored)
		a.sync("pair", stored).fill("k", 1)
		pair := b.sync("pair", stored)
		other.awaitMembers("pair", "a+* b+*")
		wantError(t, "Forget", other.Forget(t.Context(), "pair", "a"), gossip.ErrAlive)
		a.crash()
		other.awaitMembers("pair", "a* b+*")
		newcomer := b.join("alone", stored)
		fixture.Must(t, pair.m.Delete(t.Context(), "k0"))
		time.Sleep(20 * time.Minute)
		if newcomer.Status().Synced || pair.Status().Spaces[0].Tombstones != 1 {
			t.Fatal("b does not wait for the copies of a")
		}
		fixture.Must(t, errors.Join(other.Forget(t.Context(), "alone", "a"), other.Forget(t.Context(), "pair", "a")))
		fixture.Must(t, newcomer.Synced(within(t, time.Minute)))
		fixture.Eventually(t, 5*time.Minute, "b collects", func() bool { return pair.Status().Spaces[0].Tombstones == 0 })
		other.awaitMembers("pair", "b+*")

		c.start("a").join("pair", stored).await(nil) // it returns after all
		other.awaitMembers("pair", "a+* b+*")
	})
}

// A copy in memory counts for RemoveAfter, and again when it returns.
func TestCopyInMemoryIsRemoved(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b := c.start("a"), c.start("b")
		want := a.sync("g", inMemory).fill("k", 10)
		b.awaitMembers("g", "a+*")
		c.net.Partition([]string{"a"})
		r := b.join("g", inMemory)
		wantError(t, "Synced", r.Synced(within(t, 9*time.Minute)), context.DeadlineExceeded)
		fixture.Must(t, r.Synced(within(t, 5*time.Minute)))
		c.net.Partition()
		b.awaitMembers("g", "a+* b+*")
		r.await(want)

		a.crash()
		c.start("a") // it knows that its copy is gone
		b.awaitMembers("g", "b+*")
	})
}

// A crashed copy is removed even if every process is replaced within RemoveAfter.
func TestCopyIsRemovedDuringDeploys(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		lost := c.start("lost")
		pods := []*host{c.start("a"), c.start("b")}
		lost.sync("g", inMemory)
		pods[0].awaitMembers("g", "lost+*")
		time.Sleep(time.Minute)
		lost.crash()
		for i := range 12 {
			time.Sleep(time.Minute)
			old := pods[i%2]
			pods[i%2] = c.start(fmt.Sprint("pod", i))
			fixture.Must(t, old.node.Leave(t.Context()))
			if listed := len(pods[(i+1)%2].Members("g")) > 0; i < 9 && !listed || i == 11 && listed {
				t.Errorf("%d minutes after the crash, listed = %t, want %t", i+1, listed, !listed)
			}
		}
	})
}

func TestNames(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		names := []string{"eu", "EU", "../x", "..", ".", "a/b", `a\b`, "nul", "%45%55", "eu.", "é", "e\u0301", strings.Repeat("/", 64)}
		a := c.start("a")
		for _, name := range names {
			a.sync(name, stored).fill(name, 1)
		}
		seen := map[string]bool{}
		for _, file := range files(t, c.dirs["a"]) {
			seen[strings.ToLower(file)] = true
		}
		if outside := files(t, filepath.Dir(c.dirs["a"])); len(seen) != len(names) || len(outside) != 1 {
			t.Errorf("%d groups have the directories %v, next to %q", len(names), seen, outside)
		}
		a.crash()
		fixture.Must(t, errors.Join(os.Mkdir(filepath.Join(c.dirs["a"], "lost+found"), 0o700), os.Mkdir(filepath.Join(c.dirs["a"], "erased-old"), 0o700)))
		a = c.start("a")
		if slices.Sort(names); !slices.Equal(a.Stored(), names) || len(files(t, c.dirs["a"])) != len(names)+1 {
			t.Errorf("Stored = %q, want %q, and that only the interrupted erasure is finished", a.Stored(), names)
		}
		for _, name := range names {
			a.sync(name, stored).mustHave(map[string]string{name + "0": "value of " + name + "0"})
		}
	})
}

func TestErrors(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		ctx := t.Context()
		a := c.start("a", func(c *group.HostConfig) { c.MaxGroups = 2 })
		fixture.Must(t, a.sync("closed", stored).Close())
		a.sync("g", inMemory)
		for _, tt := range []struct {
			name string
			cfg  group.Config
			want string
		}{
			{"", inMemory, "1 to 64 bytes"},
			{strings.Repeat("x", 65), inMemory, "1 to 64 bytes"},
			{"a\x00b", inMemory, "zero bytes"},
			{"\xff", inMemory, "UTF-8"},
			{"g", inMemory, group.ErrJoined.Error()},
			{"closed", inMemory, "Config.Stored must be set"},
			{"new", group.Config{Node: gossip.Config{Dir: "x"}}, "must not set"},
			{"new", group.Config{Node: gossip.Config{Bind: ":0"}}, "Config.Bind"},
		} {
			if _, err := a.Join(ctx, tt.name, tt.cfg); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("Join(%q) returns %v, want an error with %q", tt.name, err, tt.want)
			}
		}
		unverifiable := gossip.Config{Sign: func([]byte) []byte { return []byte("x") }, Verify: fixture.Verify}
		if _, err := a.Join(ctx, "new", group.Config{Stored: true, Node: unverifiable}); err == nil || len(files(t, c.dirs["a"])) != 1 {
			t.Errorf("Join of a node that cannot start returns %v, and leaves the files %q", err, files(t, c.dirs["a"]))
		}
		second := a.sync("second", inMemory)
		_, err := a.Join(ctx, "third", inMemory)
		wantError(t, "Join", err, group.ErrTooManyGroups)
		if _, err := group.Open(ctx, a.node, ""); err == nil || !strings.Contains(err.Error(), "already has a host") {
			t.Errorf("a second Open returns %v", err)
		}

		fixture.Must(t, a.Close())
		_, err = a.Join(ctx, "third", inMemory)
		wantError(t, "Join", err, gossip.ErrClosed)
		wantError(t, "Set", second.m.Set(ctx, "k", "v"), gossip.ErrClosed)
		again, err := group.Open(ctx, a.node, "")
		fixture.Must(t, err)
		if _, err := again.Join(ctx, "g", stored); err == nil || !strings.Contains(err.Error(), "directory") {
			t.Errorf("Join of a stored group without a directory returns %v", err)
		}
		g, err := again.Join(ctx, "g", inMemory)
		fixture.Must(t, errors.Join(err, a.node.Close()))
		<-g.Done() // it closes with its parent
		fixture.Must(t, again.Close())
	})
}

func TestBackupAndRestore(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b, ctx := c.start("a"), c.start("b"), t.Context()
		r := a.sync("g", stored)
		want := r.fill("k", 100)
		var backup bytes.Buffer
		fixture.Must(t, r.Backup(ctx, &backup))
		wantError(t, "Restore", a.Restore(ctx, "g", bytes.NewReader(backup.Bytes())), group.ErrJoined)
		fixture.Must(t, r.Close())
		wantError(t, "Restore", a.Restore(ctx, "g", bytes.NewReader(backup.Bytes())), gossip.ErrExists)
		wantError(t, "Restore", b.Restore(ctx, "g", bytes.NewReader(backup.Bytes()[:200])), gossip.ErrDamaged)
		if !slices.Equal(a.Stored(), []string{"g"}) || b.Stored() != nil {
			t.Fatalf("after the errors, a stores %q and b stores %q", a.Stored(), b.Stored())
		}
		for _, name := range []string{"g", "renamed"} {
			fixture.Must(t, b.Restore(ctx, name, bytes.NewReader(backup.Bytes())))
			b.sync(name, stored).mustHave(want)
		}
		a.sync("renamed", stored).mustHave(want)
	})
}

func TestMetricsAreTotals(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		registry := prometheus.NewRegistry()
		a, b := c.start("a", withMetrics(registry)), c.start("b")
		series := len(fixture.Scrape(t, registry))
		for i := range 10 {
			b.sync(fmt.Sprint("g", i), inMemory).fill("k", 3)
			a.sync(fmt.Sprint("g", i), inMemory)
		}
		a.sync("alone", inMemory)
		fixture.Must(t, a.sync("closed", stored).Close())
		got := []float64{
			float64(len(fixture.Scrape(t, registry))), fixture.Sum(t, registry, "scuttlebutt_groups", `state="synced"`),
			fixture.Sum(t, registry, "scuttlebutt_groups", `state="stopped"`), fixture.Sum(t, registry, "scuttlebutt_groups_without_peers"),
			fixture.Sum(t, registry, "scuttlebutt_group_retained_updates"),
		}
		if want := []float64{float64(series), 11, 1, 1, 30}; !slices.Equal(got, want) {
			t.Errorf("series, synced, stopped, alone, and updates are %v, want %v", got, want)
		}
		if fixture.Must(t, a.Close()); len(fixture.Scrape(t, registry)) > 0 {
			t.Error("a closed host still has metrics")
		}
	})
}

// Two clusters have a node of the same name, and share a registerer that may add the label "node".
func TestMetricsUseLabelsOfNode(t *testing.T) {
	for label, added := range map[string]prometheus.Labels{"node": nil, "exported_node": {"node": "machine"}} {
		inCluster(t, func(t *testing.T, _ *cluster) {
			registry := prometheus.NewRegistry()
			registerer := prometheus.WrapRegistererWith(added, registry)
			start := func(name string) *host {
				c := &cluster{t: t, net: memnet.New(memnet.Config{}), dirs: map[string]string{}}
				c.options = append(c.options, func(cfg *gossip.Config) {
					cfg.Cluster = name
					cfg.Metrics = registerer
				})
				h := c.start("a", func(cfg *group.HostConfig) { cfg.Metrics = registerer })
				h.sync("g", inMemory)
				return h
			}
			wantOneGroup := func(labels ...string) {
				if got := fixture.Sum(t, registry, "scuttlebutt_groups", labels...); got != 1 {
					t.Errorf("got %v groups with the labels %q, want 1", got, labels)
				}
			}

			start("east")
			west := start("west")
			wantOneGroup(label + `="west/a"`)
			fixture.Must(t, west.Close())
			wantOneGroup(label + `="a"`)
			wantOneGroup()
		})
	}
}
