//go:build (long || race) && unix

package virtual

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// The tests in this file rename a directory that is in use, which Windows forbids.

// Drain ends once the members know, whatever holds up the node's other writes.
func TestDrainDespiteFaults(t *testing.T) {
	t.Parallel()
	for _, fault := range []string{"own disk", "peer's disk", "slow peer"} {
		bubble.Test(t, func(t *testing.T) {
			c, dirs := gossiptest.Start(t, "c", "d"), map[string]string{"own disk": t.TempDir(), "peer's disk": t.TempDir()}
			a := c.JoinWith(gossip.Config{Name: "a", Dir: dirs["own disk"], Sync: gossip.SyncNever})
			b := c.JoinWith(gossip.Config{Name: "b", Dir: dirs["peer's disk"], Sync: gossip.SyncNever})
			var m model.Map[string]
			fixture.Must(t, errors.Join(a.Attach("m", &m), a.SetReady(t.Context(), true)))
			c.Agree()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			var writer sync.WaitGroup
			defer writer.Wait()
			defer cancel()
			if dir := dirs[fault]; dir != "" {
				fixture.Must(t, os.Rename(dir, filepath.Join(t.TempDir(), "gone")))
				fixture.Eventually(t, time.Minute, "the disk fails", func() bool { return a.Status().Store.Failure+b.Status().Store.Failure != "" })
			} else {
				c.Network.SetBandwidth("b", 1_000_000)
				writer.Go(func() { // 1.2 Mbit/s
					for i := 0; m.Set(ctx, fmt.Sprint(i), strings.Repeat("x", 15_000)) == nil; i++ {
						time.Sleep(100 * time.Millisecond)
					}
				})
				time.Sleep(10 * time.Second)
			}
			if err := a.Drain(ctx); err != nil || len(b.ReadyOwners("key", 1, nil)) > 0 {
				t.Errorf("%s: Drain = %v, and b has the ready owners %v; want nil and none", fault, err, b.ReadyOwners("key", 1, nil))
			}
		})
	}
}
