//go:build long

package sizing

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A key of a Map takes the same memory however it has arrived.
func TestMapOverheadBySource(t *testing.T) {
	const keys, keySize, valueSize = 100_000, 20, 100
	runCluster(t, "Map", func(c *cluster) {
		ctx := c.t.Context()
		c.newModel = func() model.Handle { return new(model.Map[string]) }
		mapOf := func(node string) *model.Map[string] { return c.nodes[node].model.(*model.Map[string]) }
		key := func(i int) string { return fmt.Sprintf("%0*d", keySize, i) }
		value := strings.Repeat("v", valueSize)
		check := func(subject, node string) {
			time.Sleep(time.Minute)
			if got := mapOf(node).Len(); got != keys {
				c.t.Fatalf("%s has %d keys, want %d", node, got, keys)
			}
			perKey := (liveHeap() - c.emptyHeap) / keys / len(c.nodes)
			c.checkOverhead(subject, perKey-keySize-valueSize, c.rule.Types["Map"].Item)
		}

		c.start("a")
		for i := range keys {
			fixture.Must(c.t, mapOf("a").Set(ctx, key(i), value))
		}
		check("a written key", "a")

		var kept []string // each must hold only its own record in memory
		for i := 0; i < keys; i += 100 {
			v, _ := mapOf("a").Get(key(i))
			kept = append(kept, v)
		}
		order := rand.New(rand.NewPCG(1, 1))
		for range 3 * keys {
			fixture.Must(c.t, mapOf("a").Set(ctx, key(order.IntN(keys)), value))
		}
		check("an overwritten key", "a")
		runtime.KeepAlive(kept)

		dir := c.t.TempDir()
		onDisk := func(cfg *gossip.Config) { cfg.Dir = dir }
		c.start("b", onDisk)
		fixture.Must(c.t, c.nodes["b"].Await(ctx, c.nodes["a"].Token()))
		check("a key that was served or fetched", "b")
		c.crash("a")
		check("a fetched key", "b")
		c.crash("b")
		c.start("b", onDisk)
		check("a loaded key", "b")
	})
}
