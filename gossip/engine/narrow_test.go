package engine_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// If only datagrams arrive, updates that fit in datagrams still reach all nodes. Streams are used
// again once they work.
func TestStreamsThatDoNotArrive(t *testing.T) {
	t.Parallel()
	for _, loss := range []float64{0, 0.2} {
		w := newWorld(t, 1, 5, engine.Config{})
		w.faults.loss, w.faults.delay = loss, 2*time.Millisecond
		datagrams, streams := 0, 0
		lost := true
		w.spy = func(m *engine.Message, d *delivery) bool {
			if len(d.bytes) <= 1400 {
				datagrams++
				return true
			}
			streams++
			return !lost
		}
		const each = 60
		write := func(n *node, what string) {
			w.mustIssue(n, "s", drafts(each, func(i int) model.Draft { return draft(fmt.Sprint(what, i), strings.Repeat("v", 100)) })...)
		}
		for _, n := range w.nodes {
			write(n, n.name)
		}
		if took := w.converge(10 * time.Second); took > 5*time.Second {
			t.Errorf("loss %v: %d updates converged after %v, want at most 5s", loss, each*len(w.nodes), took)
		}
		if datagrams < 4*streams {
			t.Errorf("loss %v: sent %d datagrams and %d streams, want at least four datagrams per stream", loss, datagrams, streams)
		}
		w.faults.loss, lost = 0, false
		w.pass(3 * time.Minute)
		datagrams, streams = 0, 0
		write(w.nodes[0], "again")
		w.converge(5 * time.Second)
		if streams == 0 {
			t.Errorf("loss %v: sent %d datagrams and no streams after streams recovered", loss, datagrams)
		}
	}
}
