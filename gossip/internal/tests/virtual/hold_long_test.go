//go:build long

package virtual

import (
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/memnet"
)

// A member that is alive but receives nothing cannot make the others keep more than their reserves
// for much longer than RemoveAfter.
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
		r := c.nodes["a"].Status().Reserve
		if left := tombstones(c.nodes["a"]); left != r.Tombstones || r.Bytes > r.MaxBytes {
			t.Errorf("a minute after RemoveAfter, a has %d tombstones, want only those of the reserve %+v", left, r)
		}

		c.net.ResetLink("a", "c")
		c.net.ResetLink("b", "c")
		time.Sleep(time.Minute)
		c.mustOnlyReserveFor("a")
	})
}
