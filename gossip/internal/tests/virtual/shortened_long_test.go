//go:build long

package virtual

import (
	"bytes"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

const revokedSecret = "the content of a revoked job"

func (c *holdCluster) setJobTTL(name string, ttl time.Duration) {
	fixture.Must(c.t, c.nodes[name].Map.SetTTL(c.t.Context(), "job", revokedSecret, ttl))
}

// mustHaveErased checks that the nodes have neither the revoked content, nor a sign of a fork.
func mustHaveErased(t *testing.T, nodes ...*fixture.Node) {
	t.Helper()
	for _, n := range nodes {
		if bytes.Contains(fixture.Backup(t, n), []byte(revokedSecret)) {
			t.Errorf("a backup of %s has the expired value", n.Name)
		}
		if forks := n.Status().Stats.Forks; forks > 0 {
			t.Errorf("%s has counted %d forks", n.Name, forks)
		}
	}
}

// Shortening a key's life beats an absent node's earlier write, after the content is gone.
func TestShorteningCountsAsDelete(t *testing.T) {
	for name, shorten := range map[string]func(*holdCluster){
		"shorter TTL": func(c *holdCluster) { c.setJobTTL("a", 10*time.Second) },
		"TTL after a delete": func(c *holdCluster) {
			c.nodes["a"].Delete(c.t, "job")
			c.setJobTTL("a", 10*time.Second)
		},
		"renewal after a deploy": func(c *holdCluster) {
			c.setJobTTL("a", time.Minute)
			c.deploy("a", "b")
			c.setJobTTL("b", 2*time.Minute)
		},
		"TTL after the expiry": func(c *holdCluster) {
			c.setJobTTL("a", 10*time.Second)
			time.Sleep(pastRemoval)
			c.setJobTTL("b", time.Minute)
		},
		"edit": func(c *holdCluster) {
			fixture.Must(c.t, c.nodes["a"].Map.Edit(c.t.Context(), func(e *model.MapEdit[string]) error {
				e.SetTTL("job", revokedSecret, 10*time.Second)
				return nil
			}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := newHoldCluster(t, "abcr", ownDirs(t))
				relay := c.nodes["r"]
				fixture.Must(t, relay.Detach("s"))
				fixture.Must(t, c.nodes["a"].Map.SetTTL(t.Context(), "job", "queued", 24*time.Hour))
				time.Sleep(time.Second)

				c.net.Partition([]string{"c"})
				fixture.Must(t, c.nodes["c"].Map.SetTTL(t.Context(), "job", "renewed", 24*time.Hour))
				time.Sleep(20 * time.Second)
				shorten(c)
				time.Sleep(2 * pastRemoval)
				mustHaveErased(t, c.nodes["a"], c.nodes["b"], relay)

				c.crash("a", "b")
				c.startTogether("a", "b")
				c.mustStayDeletedAfter(pastRemoval)
				mustHaveErased(t, c.nodes["a"], c.nodes["b"], c.nodes["c"])
				fixture.Eventually(t, time.Minute, "the tombstone is collected", func() bool { return tombstones(c.nodes["a"]) == 0 })
			})
		})
	}
}

// A node that was away with the value meets its tombstone, which has the same dot.
func TestShortenedValueIsNoFork(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newJobCluster(t, "abcde")
		device := fixture.StartAlone(t, "device")
		poll := func() {
			errs, _ := connect(t.Context(), c.nodes["a"], gossip.SyncConfig{Client: true}, device, gossip.SyncConfig{}, 0)
			awaitSync(t, errs)
		}
		c.crash("e")
		c.setJobTTL("d", time.Minute)
		time.Sleep(time.Second)
		poll()

		// A collected delete makes both nodes compare their updates when they return.
		c.net.Partition([]string{"d"})
		fixture.Must(t, c.nodes["a"].Map.SetTTL(t.Context(), "session", "v", time.Second))
		time.Sleep(2 * pastRemoval)
		poll()
		mustHaveErased(t, device)

		c.net.Heal()
		time.Sleep(3 * time.Minute)
		mustHaveErased(t, c.nodes["a"], c.nodes["b"], c.nodes["c"], c.nodes["d"])
		c.mustHaveTombstones("while e is away", 1)
	})
}
