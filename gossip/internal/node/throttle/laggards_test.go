package throttle

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// Neither controller lowers the rate for a few peers that are far behind. Both do if most are, or if
// the only peer is.
func TestSlowPeers(t *testing.T) {
	t.Parallel()
	rate := func(aimd bool, peers, slow int) float64 {
		th := New(Config{AIMD: aimd, Budget: 100 * assumedUpdateSize, MinInterval: 20 * time.Millisecond})
		now := time.UnixMilli(1_700_000_000_000)
		th.SetPeers(now, peers)
		for i := range 1000 {
			now = now.Add(100 * time.Millisecond)
			_ = th.Refuse(now) // the node wants more
			mine := th.Rates(now)
			x := engine.Exchanged{Peer: fmt.Sprint(i % peers), Initiated: true, Peers: peers, Budget: 100, Mine: mine, Theirs: mine}
			if i%peers < slow {
				x.Pending, x.Theirs.Maximum = 1_000_000, 0 // it has throttled itself
			}
			th.Exchanged(now, x)
		}
		return th.maximum()
	}
	for _, aimd := range []bool{false, true} {
		for _, tt := range []struct {
			peers, slow int
			throttled   bool
		}{
			{1, 1, true}, {2, 1, false}, {2, 2, true}, {3, 1, false}, {3, 2, true},
			{8, 2, false}, {8, 5, true}, {47, 4, false}, {47, 40, true},
		} {
			share := rate(aimd, tt.peers, tt.slow) / rate(aimd, tt.peers, 0)
			if tt.throttled && share > 0.5 || !tt.throttled && share < 0.85 {
				t.Errorf("AIMD %t, %+v: the rate is %.2f of that without slow peers", aimd, tt, share)
			}
		}
	}
}

// Peers that were behind long ago, and may have left, don't count toward the limit.
func TestLaggardsAreForgotten(t *testing.T) {
	t.Parallel()
	var l laggards
	now := time.UnixMilli(1_700_000_000_000)
	pending := func(peer string) int {
		return l.filter(now, engine.Exchanged{Peer: peer, Peers: 2, Pending: 500, Budget: 100}).Pending
	}
	pending("gone")
	pending("slow")
	if got := pending("slow"); got != 500 {
		t.Errorf("with two peers behind: Pending = %d, want 500", got)
	}
	now = now.Add(laggardMemory)
	if got := pending("slow"); got != 0 {
		t.Errorf("with one peer behind: Pending = %d, want 0", got)
	}
}
