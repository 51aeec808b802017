//go:build long || race

// CI runs these tests only with the race detector.

package blob_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// Two stores hang. Just before the deadline, either of them recovers, or a third one opens.
func TestHandoffWaitsForAnyStore(t *testing.T) {
	for call, stop := range handoffCalls {
		for _, taker := range []string{"b", "c", "new"} {
			t.Run(call+"/"+taker, func(t *testing.T) {
				inCluster(t, func(t *testing.T, c *cluster) {
					var log fixture.Log
					a := c.start("a", func(cfg *blob.Config) { cfg.Logger = log.Logger() })
					var refs []blob.Ref
					for i := range byte(12) {
						refs = append(refs, a.put(fmt.Sprint(i), content(i, 100), 1))
					}
					disks := map[string]*fixture.Disk{"b": c.start("b").hangDisk(), "c": c.start("c").hangDisk()}
					c.awaitStores()
					stopped := make(chan error, 1)
					go func() { stopped <- stop(a, within(t, 100*time.Second)) }()
					fixture.Eventually(t, 15*time.Second, "the cause is logged", log.Has("stopped making progress"))
					time.Sleep(80 * time.Second)
					if disk := disks[taker]; disk != nil {
						disk.Resume()
					} else {
						c.start(taker)
					}
					fixture.Must(t, <-stopped)
					for _, ref := range refs {
						if !c.procs[taker].Has(ref) {
							t.Fatalf("%s lacks %v", taker, ref)
						}
					}
				})
			})
		}
	}
}
