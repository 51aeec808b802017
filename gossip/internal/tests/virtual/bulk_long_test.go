//go:build long

package virtual

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

// A new node fetches its data at the speed of the path, and gets nothing twice.
func TestBulkTransfer(t *testing.T) {
	const ms = time.Millisecond
	for name, p := range map[string]bulkPath{
		"slow line":               {1, 2000, 1000, 1e6, 50 * ms},
		"slow line, 4 peers":      {4, 200, 10_000, 1e6, 50 * ms},
		"slow line, large values": {4, 5, 400_000, 1e6, 50 * ms},
		"very slow line, 1 MB":    {2, 3, 1_000_000, 500e3, 50 * ms},
		"long path":               {1, 1500, 10_000, 25e6, 150 * ms},
		"long path, large values": {1, 15, 1_000_000, 25e6, 150 * ms},
	} {
		for _, kind := range []string{"young", "aged", "returning"} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				bubble.Test(t, func(t *testing.T) {
					dir := ""
					if kind == "returning" {
						dir = t.TempDir()
					}
					took, bytes := p.join(t, p.prepare(t, kind != "young", dir), fixture.Dir(dir))
					payload := int64(p.keys * p.valueSize)
					ideal := p.rtt + time.Duration(payload*8)*time.Second/time.Duration(p.bitsPerSecond)
					if dir != "" {
						ideal += 6 * p.rtt // for comparing its old state with the peer's
					}
					if took > ideal*13/10 || bytes > payload*105/100 {
						t.Errorf("got %d bytes in %v; want at most 5%% more than %d, in at most 1.3 times %v", bytes, took, payload, ideal)
					}
				})
			})
		}
	}
}
