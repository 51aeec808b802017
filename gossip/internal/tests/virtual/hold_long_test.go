//go:build long

package virtual

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A member that is alive but receives nothing cannot make the others keep tombstones for much longer than RemoveAfter.
func TestHoldForDeafMember(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newHoldCluster(t, "abc")
		c.net.SetLink("a", "c", memnet.Faults{Loss: 1, Streams: true})
		c.net.SetLink("b", "c", memnet.Faults{Loss: 1, Streams: true})
		c.fillWithTombstones("a")
		all := tombstones(c.nodes["a"])
		time.Sleep(defaultRemoveAfter - time.Second)
		if left := tombstones(c.nodes["a"]); left != all {
			t.Errorf("before RemoveAfter, a has %d tombstones, want all %d", left, all)
		}
		time.Sleep(time.Minute)
		if left := tombstones(c.nodes["a"]); left > 0 {
			t.Errorf("a minute after RemoveAfter, a still has %d tombstones", left)
		}
	})
}
