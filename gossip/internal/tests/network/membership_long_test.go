//go:build long

package network

import (
	"fmt"
	"net"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

// A node finds a seed that starts late, even though that seed's own seed never answers.
// TestSyncedWhenFoundLate checks that Synced waits for this.
func TestSeedStartsLate(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	fixture.Must(t, err)
	defer silent.Close()
	addr := vacantAddr(t)
	a := fixture.Listen(t, "a", encrypted, fixture.Seeds(addr))
	for i := range 100 {
		a.Set(t, fmt.Sprint(i), "v")
	}
	late := fixture.Listen(t, "late", encrypted, fixture.Bind(addr), fixture.Seeds(silent.Addr().String()))
	testutil.Eventually(t, "the late node is synced and has all keys", func() bool { return late.Status().Synced && late.Map.Len() == 100 })
}
