//go:build long || race

package group_test

import (
	"bytes"
	"context"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/group"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// A holder loses its data or its standing while the other holder is down. Neither it nor a newcomer is
// synced until the other one returns, even after a further restart.
func TestSyncedOnlyWithData(t *testing.T) {
	eachFile := func(c *cluster, f func(path string) error) {
		dir := filepath.Join(c.dirs["a"], "g-g", "store")
		for _, name := range files(c.t, dir) {
			fixture.Must(c.t, f(filepath.Join(dir, name)))
		}
	}
	for name, harm := range map[string]func(c *cluster, other *host){
		"damaged": func(c *cluster, _ *host) {
			eachFile(c, func(path string) error { return os.WriteFile(path, bytes.Repeat([]byte("x"), 1000), 0o600) })
		},
		"files removed": func(c *cluster, _ *host) { eachFile(c, os.Remove) },
		"store removed": func(c *cluster, _ *host) { fixture.Must(c.t, os.RemoveAll(filepath.Join(c.dirs["a"], "g-g", "store"))) },
		"forgotten": func(c *cluster, other *host) {
			fixture.Must(c.t, other.Forget(c.t.Context(), "g", "a"))
			time.Sleep(15 * time.Minute) // longer than RemoveAfter
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *cluster) {
				cfg := group.Config{Stored: true, Node: gossip.Config{Refill: true}}
				a, b, other := c.start("a"), c.start("b"), c.start("other")
				want := a.sync("g", cfg).fill("early", 1)
				r := b.sync("g", cfg)
				a.crash()
				other.awaitMembers("g", "a* b+*")
				harm(c, other)
				maps.Copy(want, r.fill("late", 1))
				b.crash()

				a = c.start("a")
				a.join("g", cfg)
				a.crash()
				waiting := []*replica{c.start("a").join("g", cfg), other.join("g", cfg)}
				for _, r := range waiting {
					wantError(t, "Synced", r.Synced(within(t, time.Minute)), context.DeadlineExceeded)
				}
				other.awaitMembers("g", "a+ b* other+")
				c.start("b").join("g", cfg)
				for _, r := range waiting {
					fixture.Must(t, r.Synced(within(t, 2*time.Minute)))
					r.mustHave(want)
				}
			})
		})
	}
}

// The parents have no directories, so the list of holders is lost when all of them stop.
func TestCopyRemembersItsHolders(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		a, b := c.start("a"), c.start("b")
		want := a.sync("g", stored).fill("k", 1)
		b.awaitMembers("g", "a+*")
		a.crash()
		b.join("g", stored)
		b.crash()
		r := c.start("b").join("g", stored)
		wantError(t, "Synced", r.Synced(within(t, time.Minute)), context.DeadlineExceeded)
		c.start("a").join("g", stored)
		fixture.Must(t, r.Synced(within(t, time.Minute)))
		r.mustHave(want)
	})
}
