package gossiptest

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

// Timeout is how long [Eventually] and [Cluster.Agree] wait before they fail the test.
const Timeout = testutil.Timeout

// Eventually polls cond until it returns true or a nil error. If that takes longer than [Timeout],
// it fails the test with a message that includes the description what and the last error. It must
// be called from the test's goroutine.
//
//	gossiptest.Eventually(t, "the flag reaches b", func() bool { return flags.Len() == 1 })
func Eventually[F func() bool | func() error](t testing.TB, what string, cond F) {
	t.Helper()
	testutil.Eventually(t, what, cond)
}
