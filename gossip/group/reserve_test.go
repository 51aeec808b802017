package group_test

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// pastRemoval is long enough for a group to stop listing and awaiting a failed member, and to
// collect.
const pastRemoval = 15 * time.Minute

// startWithJob starts the hosts a, b, and c, which share a group with one key.
func (c *cluster) startWithJob(cfg group.Config) (hosts []*host, copies []*replica) {
	for _, name := range []string{"a", "b", "c"} {
		h := c.start(name)
		hosts = append(hosts, h)
		copies = append(copies, h.sync("g", cfg))
	}
	fixture.Must(c.t, copies[0].m.Set(c.t.Context(), "job", "queued"))
	time.Sleep(30 * time.Second)
	return hosts, copies
}

func (r *replica) mustHaveTombstones(when string, want int) {
	r.t.Helper()
	status := r.Status()
	if got := status.Spaces[0].Tombstones; got != want {
		r.t.Errorf("%s, %s has %d tombstones, want %d; it waits for %q", when, status.Self.Node, got, want, status.Waiting)
	}
}

// A member that joins after the group has stopped listing a cut-off one still keeps its deletes for
// it.
func TestDeleteWinsAfterLongAbsence(t *testing.T) {
	inEachKind(t, func(t *testing.T, c *cluster, cfg group.Config) {
		_, copies := c.startWithJob(cfg)
		c.net.Partition([]string{"c"})
		fixture.Must(t, copies[2].m.Set(t.Context(), "job", "running"))
		time.Sleep(pastRemoval)

		late := c.start("d").sync("g", cfg)
		fixture.Must(t, copies[0].Leave(t.Context()))
		fixture.Must(t, copies[1].Leave(t.Context()))
		fixture.Must(t, late.m.Delete(t.Context(), "job"))
		time.Sleep(pastRemoval)

		c.net.Heal()
		time.Sleep(3 * time.Minute)
		for _, r := range []*replica{late, copies[2]} {
			r.mustHave(nil)
			r.mustHaveTombstones("after the return", 0)
		}
	})
}

// A stored copy that has stopped can start again, and write before it finds the others.
func TestDeleteWinsOverStoppedCopy(t *testing.T) {
	for name, stop := range map[string]func(*host, *replica) error{
		"parent leaves": func(h *host, _ *replica) error { return h.node.Leave(h.t.Context()) },
		"host closes":   func(h *host, _ *replica) error { return h.Close() },
		"group closes":  func(_ *host, r *replica) error { return r.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				hosts, copies := c.startWithJob(stored)
				fixture.Must(t, stop(hosts[2], copies[2]))
				time.Sleep(time.Second)
				_ = hosts[2].node.Close() // it may have left

				c.net.Partition([]string{"c"})
				copies[2] = c.start("c").join("g", stored)
				fixture.Must(t, copies[2].m.Set(t.Context(), "job", "running"))
				time.Sleep(time.Second)
				fixture.Must(t, copies[0].m.Delete(t.Context(), "job"))
				time.Sleep(pastRemoval)

				c.net.Heal()
				time.Sleep(3 * time.Minute)
				for _, r := range copies {
					r.mustHave(nil)
				}
			})
		})
	}
}
