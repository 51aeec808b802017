package original_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/original"
)

// BenchmarkSync measures how fast an empty node receives 100,000 keys of 20 bytes, with values of
// 100 bytes, over TCP.
func BenchmarkSync(b *testing.B) {
	const keys = 100_000
	full := new(original.Map[string])
	if err := gossiptest.Start(b, "full").Node("full").Attach("document", full); err != nil {
		b.Fatal(err)
	}
	for i := range keys {
		if err := full.Set(b.Context(), fmt.Sprintf("key-%016d", i), strings.Repeat("v", 100)); err != nil {
			b.Fatal(err)
		}
	}
	for b.Loop() {
		b.StopTimer()
		empty := new(original.Map[string])
		if err := gossiptest.Start(b, "empty").Node("empty").Attach("document", empty); err != nil {
			b.Fatal(err)
		}
		ours, theirs := pipe(b)
		b.StartTimer()
		sent := make(chan error, 1)
		go func() { sent <- full.Sync(b.Context(), theirs, original.SyncConfig{}) }()
		if err := empty.Sync(b.Context(), ours, original.SyncConfig{}); err != nil {
			b.Fatal(err)
		}
		if err := <-sent; err != nil || empty.Len() != keys {
			b.Fatalf("%v, %d keys", err, empty.Len())
		}
	}
	b.ReportMetric(float64(b.N*keys)/b.Elapsed().Seconds(), "updates/s")
}
