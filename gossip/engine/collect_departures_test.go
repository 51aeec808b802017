//go:build long

package engine_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// isRetirementNotice reports whether a leaving node has sent m only for the sake of its retirement.
func isRetirementNotice(m *message.Message) bool { return m.Kind == message.Live && len(m.Retired) > 0 }

// retire makes n retire itself, and runs the world until n may stop.
func (w *world) retire(n *node) {
	w.t.Helper()
	n.e.Depart(w.clock(n))
	w.until(time.Second, "a peer has the retirement", n.e.HasDeparted)
}

// quit stops n, and tells the other nodes that it has left.
func (w *world) quit(n *node) {
	w.crash(n)
	w.remove(n.name)
	for _, o := range w.nodes {
		o.e.NoteLeft(w.clock(o), n.name)
	}
}

func TestRetirementPrecedesDeparture(t *testing.T) {
	t.Parallel()
	for _, size := range []int{5, 20} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			w := newCollectingWorld(t, size)
			leaver, others := w.nodes[0], w.nodes[1:]
			notices, answers := map[string]int{}, 0
			w.intercept = func(m *message.Message, d *delivery) bool {
				if isRetirementNotice(m) {
					notices[d.to]++
				}
				if m.Kind == message.Receipt {
					answers++
				}
				return true
			}

			w.retire(leaver)
			for _, n := range others {
				if !n.e.HasLeft(leaver.name) {
					t.Errorf("%s lacks the retirement when the node may stop", n.name)
				}
			}

			w.advance(100 * time.Millisecond) // more rounds of the leaving node
			w.quit(leaver)
			w.advance(5 * time.Second)
			for _, n := range others {
				if notices[n.name] != 1 {
					t.Errorf("%s was sent the retirement %d times, want once", n.name, notices[n.name])
				}
			}
			if answers > 0 || w.reports() > 0 {
				t.Errorf("the members sent %d answers and wrote %d reports, want none", answers, w.reports())
			}
		})
	}
}

// A member that misses the retirement gets it in its next rounds, and asks for no reports
// meanwhile.
func TestLostRetirementCausesNoReports(t *testing.T) {
	t.Parallel()
	cfg := collecting
	cfg.ReportInterval = time.Millisecond // every round may report
	w := newLinkedWorld(t, 1, 5, cfg)
	w.intercept = func(m *message.Message, _ *delivery) bool { return !isRetirementNotice(m) }
	w.retire(w.nodes[0])
	w.quit(w.nodes[0])
	w.advance(5 * time.Second)
	if got := w.reports(); got > 0 {
		t.Errorf("the members wrote %d reports, want none", got)
	}
}

// Departures are not stored, so the members must exclude a node that has not retired before they
// restart. They wait for its retirement only briefly.
func TestDepartureWithoutRetirementIsExcludedSoon(t *testing.T) {
	t.Parallel()
	w := newCollectingWorld(t, 20)
	leaver := w.nodes[0]
	w.quit(leaver)
	w.advance(2 * time.Second)
	for _, n := range w.nodes[1:] {
		if !n.e.IsGone(leaver.name) {
			t.Errorf("%s has not excluded the node after two seconds", n.name)
		}
	}
}

// A member refuses the updates of a retired node, so the retirement must not overtake them. But the
// retirement is not worth a new connection.
func TestRetirementTakesLinkIfThereIsOne(t *testing.T) {
	t.Parallel()
	w := newCollectingWorld(t, 20)
	leaver := w.nodes[0]
	leaver.e.Depart(w.now)

	notices := 0
	for _, env := range leaver.e.Tick(leaver.e.Next()).Send {
		if !isRetirementNotice(env.Message) {
			continue
		}
		notices++
		if hasLink := w.pipes[[2]string{leaver.name, env.To}] != nil; env.Stream != hasLink {
			t.Errorf("the retirement for %s is on the stream channel: %t, want %t", env.To, env.Stream, hasLink)
		}
	}
	if want := len(w.nodes) - 1; notices != want {
		t.Errorf("the round sent the retirement to %d members, want %d", notices, want)
	}
}

// A group sends every message over a connection, so it would have to dial each member that has no
// link.
func TestRetirementInGroupTakesOnlyLinks(t *testing.T) {
	t.Parallel()
	cfg := collecting
	cfg.SharedLinks = true
	w := newWorld(t, 1, 20, cfg)
	w.skipChecks = true // for speed
	w.connect()
	w.advance(4 * time.Second)

	leaver := w.nodes[0]
	notices := map[string]bool{}
	w.intercept = func(m *message.Message, d *delivery) bool {
		notices[d.to] = notices[d.to] || isRetirementNotice(m)
		return true
	}
	w.retire(leaver)
	for _, n := range w.nodes[1:] {
		if hasLink := w.pipe(leaver, n) != nil; notices[n.name] != hasLink {
			t.Errorf("%s was sent the retirement: %t, want %t", n.name, notices[n.name], hasLink)
		}
	}

	w.quit(leaver)
	w.advance(5 * time.Second)
	if got := w.reports(); got > 0 {
		t.Errorf("the members wrote %d reports, want none", got)
	}
}

// A full mesh relays nothing, so only a round can bring the updates that a link has not delivered.
func TestMemberFetchesLastUpdatesOfDepartedNode(t *testing.T) {
	t.Parallel()
	w := newLinkedWorld(t, 1, 3, collecting)
	leaver, behind := w.nodes[0], w.nodes[2]
	w.pipe(leaver, behind).stalled = true
	w.mustWrite(leaver, "s", "k", "v")
	w.retire(leaver)
	w.quit(leaver)
	if got := behind.valueOf("k"); got != "" {
		t.Fatalf("k = %q despite the stalled link", got)
	}

	w.advance(100 * time.Millisecond)
	if got := behind.valueOf("k"); got != "v" {
		t.Errorf("k = %q after 100 ms, want %q", got, "v")
	}
}
