//go:build long

package virtual

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

// The test records an hour in which nodes write, leave, crash, and restart, and then replays all
// messages to every node in random order. No state changes, and the heap does not grow. A second
// replay, during writes and a catch-up, does not keep the nodes from agreeing.
func TestReplayOfAnHour(t *testing.T) {
	testutil.SkipIfShort(t)
	t.Parallel()
	testutil.Subprocess(t, testReplayOfAnHour)
}
