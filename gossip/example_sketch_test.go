package gossip_test

import (
	"context"
	"fmt"
	"log"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A Sketch merges by maximum, as the buckets of a HyperLogLog do.
type Sketch [4096]byte

func mergeSketches(all ...Sketch) (merged Sketch) {
	for _, s := range all {
		for i := range s {
			merged[i] = max(merged[i], s[i])
		}
	}
	return merged
}

func readSketch(sketches *model.Register[Sketch], key string) (merged Sketch) {
	for _, sibling := range sketches.Values(key) {
		merged = mergeSketches(merged, sibling.Value)
	}
	return merged
}

// flushSketch merges a local sketch into a register. Update would send the whole sketch even if
// nothing had changed, so flushSketch checks that first.
func flushSketch(ctx context.Context, sketches *model.Register[Sketch], key string, local Sketch) error {
	if known := readSketch(sketches, key); mergeSketches(known, local) == known {
		return nil // nothing is new
	}
	return sketches.Update(ctx, key, func(siblings []Sketch) Sketch {
		return mergeSketches(append(siblings, local)...)
	})
}

// This example replicates a sketch that merges by maximum or union, such as a HyperLogLog or a
// Bloom filter. Every write sends the whole sketch. So add events to a sketch in memory, and flush
// it about once a second, and before the node stops. A crash loses the events since the last flush.
func Example_sketch() {
	ctx := context.Background()
	check := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	node, err := gossip.Start(ctx, gossip.Config{Name: "a", Bind: "127.0.0.1:0"})
	check(err)
	defer node.Close()
	var sketches model.Register[Sketch]
	check(node.Attach("sketches", &sketches))

	check(flushSketch(ctx, &sketches, "visitors", Sketch{3, 1}))
	check(flushSketch(ctx, &sketches, "visitors", Sketch{1, 2})) // as another process would

	merged := readSketch(&sketches, "visitors")
	fmt.Println(merged[:2])
	// Output: [3 2]
}
