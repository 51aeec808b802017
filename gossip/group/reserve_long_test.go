//go:build long

package group_test

import (
	"context"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// A node can be in many groups, so each has a smaller reserve than a cluster.
func TestLimitOfReserve(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		_, copies := c.startWithJob(stored)
		if got := copies[0].Status().Reserve.MaxBytes; got != 4<<20 {
			t.Errorf("the limit is %d bytes, want 4 MiB", got)
		}
	})
}

// A copy that has been erased cannot return.
func TestNoReserveForErasedCopy(t *testing.T) {
	for name, erase := range map[string]func(*host, *replica) error{
		"group leaves":             func(h *host, r *replica) error { return r.Leave(h.t.Context()) },
		"group is dropped":         func(h *host, r *replica) error { return r.Drop(h.t.Context()) },
		"parent is decommissioned": func(h *host, _ *replica) error { return h.node.Decommission(h.t.Context()) },
	} {
		t.Run(name, func(t *testing.T) {
			inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
				hosts, copies := c.startWithJob(cfg)
				fixture.Must(t, erase(hosts[2], copies[2]))
				fixture.Must(t, copies[0].m.Delete(t.Context(), "job"))
				time.Sleep(pastRemoval)
				copies[0].mustHaveTombstones("after the departure", 0)
			})
		})
	}
}

// A member can miss the retirement of an erased copy, and see only that its entry is gone.
func TestNoReserveForCopyErasedUnnoticed(t *testing.T) {
	t.Run("it is cut off", func(t *testing.T) {
		inCluster(t, func(t *testing.T, c *cluster) {
			_, copies := c.startWithJob(stored)
			c.net.Partition([]string{"c"})
			fixture.Must(t, copies[2].Drop(t.Context()))
			c.net.Heal()

			fixture.Must(t, copies[0].m.Delete(t.Context(), "job"))
			time.Sleep(pastRemoval)
			copies[0].mustHaveTombstones("after the partition", 0)
		})
	})

	t.Run("the only other member is stopped", func(t *testing.T) {
		inCluster(t, func(t *testing.T, c *cluster) {
			hosts, copies := c.startWithJob(stored)
			fixture.Must(t, copies[1].Leave(t.Context()))
			fixture.Must(t, copies[0].Close())
			fixture.Must(t, copies[2].Drop(t.Context()))
			time.Sleep(pastRemoval)

			a := hosts[0].sync("g", stored)
			fixture.Must(t, a.m.Delete(t.Context(), "job"))
			time.Sleep(pastRemoval)
			a.mustHaveTombstones("after the restart", 0)
		})
	})

	for name, erase := range map[string]func(*host, *replica){
		"group leaves": func(h *host, r *replica) { fixture.Must(h.t, r.Leave(h.t.Context())) },
		"parent is decommissioned": func(h *host, _ *replica) {
			fixture.Must(h.t, h.node.Decommission(h.t.Context()))
		},
	} {
		t.Run(name+", and the successor stops", func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				hosts, copies := c.startWithJob(stored)
				c.net.Partition([]string{"a"})
				erase(hosts[2], copies[2])
				fixture.Must(t, copies[1].Close())
				c.net.Heal()
				time.Sleep(3 * time.Minute)

				hosts[1].sync("g", stored)
				fixture.Must(t, copies[0].m.Delete(t.Context(), "job"))
				time.Sleep(pastRemoval)
				copies[0].mustHaveTombstones("after the partition", 0)
			})
		})
	}
}

func TestReserveEndsWithLostCopy(t *testing.T) {
	crash := func(h *host) { h.crash() }
	leave := func(h *host) { fixture.Must(h.t, h.node.Leave(h.t.Context())) }
	forget := func(h *host) error { return h.Forget(h.t.Context(), "g", "c") }
	retire := func(h *host) error { return h.node.Retire(h.t.Context(), "c") }

	for _, tt := range []struct {
		name string
		cfg  group.Config
		stop func(*host)
		end  func(*host) error
	}{
		{"stored, crashed, Forget", stored, crash, forget},
		{"stored, left, Forget", stored, leave, forget},
		{"memory, crashed, Forget", inMemory, crash, forget},
		{"memory, crashed, Retire", inMemory, crash, retire},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				hosts, copies := c.startWithJob(tt.cfg)
				tt.stop(hosts[2])
				fixture.Must(t, copies[0].m.Delete(t.Context(), "job"))
				time.Sleep(2 * pastRemoval)
				copies[0].mustHaveTombstones("during the absence", 1)

				fixture.Must(t, tt.end(hosts[0]))
				time.Sleep(3 * time.Minute)
				copies[0].mustHaveTombstones("afterward", 0)
			})
		})
	}
}

// A node that leaves in a hurry does not retire its in-memory copy. If it restarts before the
// others check for departed nodes, only the removal of its entry shows that the copy is gone.
func TestReserveEndsWithQuickRestart(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		cfg := inMemory
		cfg.Node.ReportInterval = time.Second // so that the exclusion precedes the next check
		hosts, copies := c.startWithJob(cfg)
		time.Sleep(time.Second)
		expired, cancel := context.WithCancel(t.Context())
		cancel()
		_ = hosts[2].node.Leave(expired) // it reports the incomplete handoff
		time.Sleep(3 * time.Second)

		c.start("c")
		fixture.Must(t, copies[0].m.Delete(t.Context(), "job"))
		time.Sleep(pastRemoval)
		copies[0].mustHaveTombstones("after the restart", 0)
	})
}

// A host can open without its disk, as when a volume was not mounted. It is then no longer a
// member, but the stored copy can still return.
func TestDeleteWinsOverUnmountedCopy(t *testing.T) {
	crash := func(h *host) { h.crash() }
	leave := func(h *host) { fixture.Must(h.t, h.node.Leave(h.t.Context())) }
	decommission := func(h *host) { fixture.Must(h.t, h.node.Decommission(h.t.Context())) }

	for _, tt := range []struct {
		name    string
		others  group.Config
		hasLeft bool          // the node has left and restarted before its crash
		down    time.Duration // before the host opens without its disk
		stop    func(*host)   // of that host
	}{
		{"at once", stored, false, time.Second, crash},
		{"after the exclusion", stored, false, pastRemoval, crash},
		{"among in-memory copies", inMemory, false, time.Second, crash},
		{"and leaves", stored, false, time.Second, leave},
		{"after the exclusion, and leaves", stored, false, pastRemoval, leave},
		{"after an earlier retirement", stored, true, pastRemoval, leave},
		{"and is decommissioned", stored, false, time.Second, decommission},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				a := c.start("a").sync("g", tt.others)
				b := c.start("b").sync("g", tt.others)
				away := c.start("c")
				unsent := away.sync("g", stored)
				if tt.hasLeft {
					leave(away)
					away = c.start("c")
					unsent = away.sync("g", stored)
				}
				fixture.Must(t, a.m.Set(t.Context(), "job", "queued"))
				time.Sleep(30 * time.Second)

				c.net.Partition([]string{"c"})
				fixture.Must(t, unsent.m.Set(t.Context(), "job", "running"))
				away.crash()
				c.net.Heal()
				time.Sleep(tt.down)

				empty := c.start("c", func(cfg *group.HostConfig) { cfg.Dir = t.TempDir() })
				fixture.Must(t, a.m.Delete(t.Context(), "job"))
				time.Sleep(3 * time.Minute)
				tt.stop(empty)
				time.Sleep(pastRemoval)

				returned := c.start("c").sync("g", stored)
				time.Sleep(3 * time.Minute)
				for _, r := range []*replica{a, b, returned} {
					r.mustHave(nil)
					r.mustHaveTombstones("after the return", 0)
				}
			})
		})
	}
}

// An in-memory member keeps its deletes for a stored copy that it has never seen listed.
func TestDeleteWinsOverUnmountedCopyOnNewMember(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		first := c.start("a").sync("g", inMemory)
		away := c.start("c")
		unsent := away.sync("g", stored)
		fixture.Must(t, first.m.Set(t.Context(), "job", "queued"))
		time.Sleep(35 * time.Second) // so that the first member leaves between two of its checks

		c.net.Partition([]string{"c"})
		fixture.Must(t, unsent.m.Set(t.Context(), "job", "running"))
		away.crash()
		c.net.Heal()
		empty := c.start("c", func(cfg *group.HostConfig) { cfg.Dir = t.TempDir() })
		time.Sleep(time.Second)

		late := c.start("b").sync("g", inMemory)
		fixture.Must(t, first.Leave(t.Context()))
		fixture.Must(t, late.m.Delete(t.Context(), "job"))
		time.Sleep(pastRemoval)
		empty.crash()

		returned := c.start("c").sync("g", stored)
		time.Sleep(3 * time.Minute)
		late.mustHave(nil)
		returned.mustHave(nil)
	})
}

// A missing copy is not a member. Its entry stays for as long as a reserve can, and its own host
// never deletes it, because that would prove an erasure.
func TestEntryOfUnmountedCopy(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a := c.start("a")
		away := c.start("c")
		away.sync("g", stored)
		time.Sleep(30 * time.Second)
		away.crash()

		empty := c.start("c", func(cfg *group.HostConfig) { cfg.Dir = t.TempDir() })
		time.Sleep(pastRemoval)
		if members, groups := a.Members("g"), a.Groups(); len(members)+len(groups) > 0 {
			t.Errorf("the members are %v and the groups are %q, want none", members, groups)
		}

		const day = 24 * time.Hour
		for _, tt := range []struct {
			sweeper *host
			after   time.Duration
			want    int
		}{{a, 29 * day, 1}, {empty, 31 * day, 1}, {a, 31 * day, 0}} {
			if got := tt.sweeper.SweepAt(time.Now().Add(tt.after)); got != tt.want {
				t.Errorf("after %v, %s keeps %d entries, want %d", tt.after, tt.sweeper.name, got, tt.want)
			}
		}
	})
}

// A group of two has a majority again once the other copy is missing, even if its host then fails.
func TestMajorityWithoutUnmountedCopy(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		hosts, copies := c.startWithJob(stored)
		fixture.Must(t, copies[1].Leave(t.Context()))
		time.Sleep(5 * time.Second) // so that the host runs between two of the member's checks
		hosts[2].crash()
		empty := c.start("c", func(cfg *group.HostConfig) { cfg.Dir = t.TempDir() })
		time.Sleep(5 * time.Second)
		empty.crash()

		fixture.Must(t, copies[0].m.Delete(t.Context(), "job"))
		time.Sleep(pastRemoval)
		if status := copies[0].Status(); len(status.WaitingFor) > 0 {
			t.Errorf("the group waits for %q: %s", status.WaitingFor, status.Waiting)
		}
		copies[0].mustHaveTombstones("while the disk may return", 1)
	})
}

// A member that restarts and never writes has no incarnation in the version vector, so its earlier
// retirement seems to be its last.
func TestReserveOfRestartedReader(t *testing.T) {
	restartAndCrash := func(c *cluster, h *host) {
		fixture.Must(c.t, h.node.Leave(c.t.Context()))
		h = c.start(h.name)
		h.sync("g", inMemory)
		time.Sleep(time.Minute)
		h.crash()
		time.Sleep(2 * pastRemoval)
	}

	t.Run("the parent's Retire ends it", func(t *testing.T) {
		inCluster(t, func(t *testing.T, c *cluster) {
			hosts, copies := c.startWithJob(inMemory)
			restartAndCrash(c, hosts[2])
			fixture.Must(t, copies[0].m.Delete(t.Context(), "job"))
			hosts[0].retire("c")
			time.Sleep(pastRemoval)
			copies[0].mustHaveTombstones("after Retire", 0)
		})
	})
	t.Run("a return without the copy restores the majority", func(t *testing.T) {
		inCluster(t, func(t *testing.T, c *cluster) {
			hosts, copies := c.startWithJob(inMemory)
			fixture.Must(t, copies[1].Leave(t.Context()))
			restartAndCrash(c, hosts[2])
			c.start("c")
			fixture.Must(t, copies[0].m.Delete(t.Context(), "job"))
			time.Sleep(pastRemoval)
			copies[0].mustHaveTombstones("after the return", 0)
		})
	})
}

// A group of two has a majority again once the other node runs without its stored copy, even if
// that copy's last incarnation has never written.
func TestMajorityWithoutStoredReader(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		hosts, copies := c.startWithJob(stored)
		fixture.Must(t, copies[1].Leave(t.Context()))
		fixture.Must(t, hosts[2].node.Leave(t.Context()))
		reader := c.start("c")
		reader.sync("g", stored)
		time.Sleep(time.Minute)
		reader.crash()
		time.Sleep(2 * pastRemoval)

		c.start("c", func(cfg *group.HostConfig) { cfg.Dir = t.TempDir() })
		fixture.Must(t, copies[0].m.Delete(t.Context(), "job"))
		time.Sleep(pastRemoval)
		if status := copies[0].Status(); len(status.WaitingFor) > 0 {
			t.Errorf("the group waits for %q: %s", status.WaitingFor, status.Waiting)
		}
		copies[0].mustHaveTombstones("while the disk may return", 1)
	})
}
