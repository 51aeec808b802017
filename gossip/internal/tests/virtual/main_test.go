// Package virtual tests package gossip through its public API, on in-memory networks and in virtual
// time. Sleeping costs nothing here, and timings are exact. The tests keep the processor busy, so
// they run in a process apart from those in real time, in package network.
package virtual

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
)

func TestMain(m *testing.M) {
	fixture.SkipSyncs()
	fixture.Main(m)
}
