// Package testenv runs the transports' tests in virtual time, on an in-memory network.
package testenv

import (
	"flag"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
)

// Virtual runs f in virtual time, with a new network. The clock starts at the real time, so
// certificates that were issued outside of f are valid.
func Virtual(t *testing.T, f func(t *testing.T, n *Network)) {
	t.Helper()
	now := time.Now().Round(0)
	bubble.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(now))
		// Time stops when the test ends, and memberlist's last probes end only by timing out.
		t.Cleanup(func() { time.Sleep(24 * time.Hour) })
		f(t, NewNetwork())
	})
}

// RaiseParallel raises the default of -test.parallel, for packages whose tests mostly wait.
// TestMain calls it before the flags are parsed, so an explicit flag still applies.
func RaiseParallel() {
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
}
