//go:build long && soak

package virtual

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/bubble"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/tests/fixture"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A program gives each job a space while a node is away. Those spaces neither use up the limit, nor
// displace the deletes of a space that the node has seen.
func TestEmptiedSpacesBesideAbsentNode(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		c := newJobCluster(t, "abc")
		a := c.nodes["a"]
		c.net.Partition([]string{"c"})
		c.writeThenDelete("c", "a")
		fixture.Must(t, errors.Join(a.Detach("s"), c.nodes["b"].Detach("s")))

		const batch = 400
		for i := range 3 * batch {
			var m model.Map[int]
			name := fmt.Sprint("job-", i)
			fixture.Must(t, a.Attach(name, &m))
			fixture.Must(t, errors.Join(m.Set(t.Context(), "k", 1), m.Delete(t.Context(), "k"), a.Detach(name)))
			if i%batch == batch-1 {
				time.Sleep(pastRemoval)
			}
		}
		if s := a.Status(); len(s.Spaces) != 999 || s.Stats.Forgotten != 3*batch+1-999 {
			t.Errorf("a has %d spaces, and has forgotten %d deletes; want 999, and the other spaces' deletes", len(s.Spaces), s.Stats.Forgotten)
		}

		c.mustStayDeletedAfter(0)
		fixture.Eventually(t, time.Hour, "the spaces are freed", func() bool { return hasSpaces(0)(a) })
	})
}
