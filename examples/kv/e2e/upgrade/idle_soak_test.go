//go:build system && soak

package upgrade

import (
	"errors"
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// Both releases agree on when a link may be silent, so neither closes an idle one, whichever end
// has dialed.
func TestIdleMixedLinksStayUp(t *testing.T) {
	var daemons []*daemon
	var seeds []string
	for i, r := range []release{previous, current, previous, current} {
		d := newDaemon(t, fmt.Sprint("n", i))
		d.flags = []string{"-report-interval", "10s"} // the default
		d.start(r, seeds)
		seeds = append(seeds, d.gossip)
		daemons = append(daemons, d)
	}
	for _, d := range daemons {
		gossiptest.Eventually(t, "all daemons are linked", func() error {
			n, err := d.count("links", d.name)
			if want := len(daemons) - 1; err == nil && n != want {
				err = fmt.Errorf("%s has %d links, want %d", d.name, n, want)
			}
			return err
		})
	}

	brokenLinks := func() map[string]int {
		counts := map[string]int{}
		for _, d := range daemons {
			n, err := d.count("transport_total", "links_broken|reject_stalled")
			if err := errors.Join(err, d.checkUnderstood()); err != nil {
				t.Fatal(err)
			}
			counts[d.name] = n
		}
		return counts
	}
	before := brokenLinks()
	time.Sleep(time.Minute)
	if after := brokenLinks(); !maps.Equal(after, before) {
		t.Errorf("after an idle minute, the counts of broken links are %v, want still %v", after, before)
	}
}
