package gossip_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"log"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A Histogram holds the number of samples in each bucket.
type Histogram [32]int64

// histogramFlusher returns a function that publishes the samples of this process. Create one in
// each process, and call it every few seconds, even without new samples. A stopped process's
// samples leave the sum when its key expires.
func histogramFlusher(latency *model.Map[Histogram]) func(context.Context, Histogram) error {
	key := rand.Text() // not the node's name, or a restart would overwrite the earlier samples
	return func(ctx context.Context, sinceStart Histogram) error {
		return latency.SetTTL(ctx, key, sinceStart, 10*time.Minute)
	}
}

func sumHistograms(latency *model.Map[Histogram]) (sum Histogram) {
	for _, h := range latency.All() {
		for i := range h {
			sum[i] += h[i]
		}
	}
	return sum
}

// This example replicates a sketch that merges by addition, such as a histogram, a DDSketch, or a
// count-min sketch. A shared register would count the same samples repeatedly, because each sibling
// includes the samples of the value that it replaced. So each process has its own key in a map,
// which holds only its own samples, and readers add the values up.
func Example_histogram() {
	ctx := context.Background()
	check := func(err error) {
		if err != nil {
			log.Fatal(err)
		}
	}
	node, err := gossip.Start(ctx, gossip.Config{Name: "a", Bind: "127.0.0.1:0"})
	check(err)
	defer node.Close()
	var latency model.Map[Histogram]
	check(node.Attach("latency", &latency))

	flush := histogramFlusher(&latency)
	check(flush(ctx, Histogram{1, 0}))
	check(flush(ctx, Histogram{2, 1}))                      // includes the first sample
	check(histogramFlusher(&latency)(ctx, Histogram{0, 7})) // as another process would

	sum := sumHistograms(&latency)
	fmt.Println(sum[:2])
	// Output: [2 8]
}
