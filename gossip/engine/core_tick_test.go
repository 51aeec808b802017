//go:build long

package engine_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// In each round, every node contacts one peer and is contacted by one, which triples the number of
// nodes that have an update. A cycle of log3 N rounds therefore reaches all nodes.
func TestScheduleSpreads(t *testing.T) {
	t.Parallel()
	for n, rounds := range map[int]int{2: 1, 3: 1, 4: 2, 9: 2, 10: 3, 27: 3, 40: 4} {
		w := newWorld(t, 1, n, engine.Config{MinInterval: time.Second})
		index := map[string]int{}
		for i, m := range w.nodes {
			index[m.name] = i
		}
		first := w.now.Truncate(time.Duration(rounds) * time.Second) // the start of a cycle
		knows := make([]map[int]bool, n)                             // for each node, the writers whose updates it has
		for i := range knows {
			knows[i] = map[int]bool{i: true}
		}
		for round := range rounds {
			now := first.Add(time.Duration(round) * time.Second)
			contacted, next := map[int]bool{}, make([]map[int]bool, n)
			for i := range next {
				next[i] = map[int]bool{}
			}
			for i, m := range w.nodes {
				p := index[m.e.Scheduled(now)]
				if p == i || contacted[p] {
					t.Fatalf("%d nodes, round %d: node %d is contacted twice or by itself", n, round, p)
				}
				contacted[p] = true
				for _, of := range []int{i, p} {
					for _, to := range []int{i, p} {
						for u := range knows[of] {
							next[to][u] = true
						}
					}
				}
			}
			knows = next
		}
		for i, k := range knows {
			if len(k) != n {
				t.Errorf("%d nodes: after %d rounds, node %d has updates of %d nodes, want all", n, rounds, i, len(k))
			}
		}
	}
}

// The order changes with every cycle, so a node eventually contacts every peer, except those that
// have failed.
func TestScheduleChanges(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 10, engine.Config{MinInterval: time.Second})
	a := w.nodes[0]
	a.e.SetPeer(w.now, w.nodes[5].name, engine.PeerFailed)
	met := map[string]int{}
	for i := range 300 {
		met[a.e.Scheduled(w.now.Add(time.Duration(i)*time.Second))]++
	}
	for i, m := range w.nodes[1:] {
		if n := met[m.name]; (n > 10) != (i != 4) || n > 80 {
			t.Errorf("%s was contacted in %d of 300 rounds, want 11 to 80 unless it has failed", m.name, n)
		}
	}
	if len(met) != 8 {
		t.Errorf("contacted %v, want 8 peers", met)
	}
}

// Without links, a node with new updates contacts two peers at a time, and so does each receiver.
// Nine nodes converge by the writer's second round.
func TestHurriedRoundsContactTwoPeers(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 9, engine.Config{})
	w.faults.delay = time.Millisecond
	w.advance(10 * time.Second)
	var longest time.Duration
	for i := range 9 {
		before := w.exchangesStarted()
		w.mustWrite(w.nodes[i], "s", "k", fmt.Sprint(i))
		w.step()
		if n := w.exchangesStarted() - before; n != 2 {
			t.Fatalf("the writer contacted %d peers, want 2", n)
		}
		longest = max(longest, w.converge(time.Second))
		w.advance(5 * time.Second)
	}
	if longest > 25*time.Millisecond {
		t.Errorf("convergence took up to %v, want at most 25ms", longest)
	}
}

// Until a node has caught up with a peer passed to Meet, every round contacts that peer in addition
// to the scheduled one.
func TestRoundsContactPeerAfterMeet(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	e := w.nodes[0].e
	for i := range 20 {
		e.SetPeer(w.now, fmt.Sprint("member", i), engine.PeerAlive)
	}
	e.SetGuest(w.now, "guest", true)
	e.Meet(w.now, "guest") // the exchange gets no answer
	for i := range 5 {
		w.now = w.now.Add(time.Minute)
		if !slices.ContainsFunc(e.Tick(w.now).Send, func(to engine.Envelope) bool { return to.To == "guest" }) {
			t.Errorf("round %d did not contact the stream peer", i+1)
		}
	}
}

// An early Tick does nothing. Hurry makes the next round due at once.
func TestHurry(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	w.run(20 * time.Second) // alone: rounds are rare
	w.now = n.e.Next().Add(-time.Second)
	n.e.Hurry(w.now)
	if got := n.e.Next(); got != w.now {
		t.Errorf("after Hurry the next round is in %v, want now", got.Sub(w.now))
	}
	n.e.Tick(w.now)

	n.e.SetPeer(w.now, "p", engine.PeerFailed)
	next := n.e.Next()
	if out := n.e.Tick(next.Add(-time.Millisecond)); len(out.Send) > 0 || n.e.Next() != next {
		t.Errorf("an early Tick sent %v and left Next = %v, want no messages and %v", out.Send, n.e.Next(), next)
	}
	if out := n.e.Tick(next); len(out.Send) != 1 || out.Send[0].Message.Kind != message.Syn {
		t.Errorf("the Tick that was due sent %v, want a SYN", out.Send)
	}
}
