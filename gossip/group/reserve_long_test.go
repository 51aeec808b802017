//go:build long

package group_test

import (
	"context"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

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
