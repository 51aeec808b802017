//go:build long || race

// CI runs these tests only with the race detector.

package blob_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/blob"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

func TestOneUploaderFillsCluster(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		all, n := c.startMany("n", 10, maxBytes(6*1032)), 0
		for ; ; n++ {
			if _, err := all[0].Put(t.Context(), fmt.Sprint(n), bytes.NewReader(content(byte(n), 1000)), 2); err != nil {
				wantError(t, "Put", err, blob.ErrFull)
				break
			}
		}
		if t.Logf("%d of 30 blobs fit", n); n < 27 {
			t.Error("want at least 90%")
		}
		for i := range n {
			if got := c.holders(content(byte(i), 1000)); len(got) < 2 {
				t.Errorf("only %q have blob %d", got, i)
			}
		}
	})
}

// Readers share the holders, whether or not those are still the owners.
func TestHoldersShareReaders(t *testing.T) {
	const size = 100_000
	inCluster(t, func(t *testing.T, c *cluster) {
		tr := &traffic{sent: map[string]int{}}
		c.options = []fixture.Option{tr.use}
		first := c.startMany("n", 4)[0]
		early := first.put("early", content(1, size), 4)
		c.startMany("r", 20)
		for _, ref := range []blob.Ref{early, first.put("late", content(2, size), 4)} {
			var reads []func() error
			for _, p := range c.procs {
				p.awaitPin("late")
				reads = append(reads, func() error { return errorOf(p.read(ref)) })
			}
			tr.take()
			fixture.Must(t, errors.Join(concurrently(reads...)...))
			if sent, _ := tr.take(); slices.Max(slices.Collect(maps.Values(sent))) > 7*size {
				t.Errorf("the nodes have sent %v bytes, want at most a third from each", sent)
			}
		}
	})
}
