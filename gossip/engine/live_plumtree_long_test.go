//go:build long

package engine_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// The first update of a new writer follows other writers' trees. It causes few duplicates and
// spreads as fast as later updates. Only the very first writers, which find no tree, flood all
// links. A restarted writer counts as new.
func TestFirstUpdateOfWriter(t *testing.T) {
	t.Parallel()
	const nodes, old = 60, 4
	w := newLinkedWorld(t, 1, nodes, noRounds)
	w.skipChecks = true // for speed
	w.faults.delay = 20 * time.Millisecond
	write := func(n *node, key string) (took time.Duration, duplicates uint64) {
		t.Helper()
		before := w.liveRedundant()
		w.mustWrite(n, "s", key, "v")
		for ; !w.equal(); took += time.Millisecond {
			if w.advance(time.Millisecond); took > 300*time.Millisecond {
				t.Fatalf("key %s of %s has not reached all nodes after %v", key, n.name, took)
			}
		}
		w.advance(200 * time.Millisecond) // let duplicates arrive
		return took, w.liveRedundant() - before
	}
	_, flood := write(w.nodes[0], "first")
	for _, n := range w.nodes[1:old] {
		write(n, "early")
	}
	w.nodes[old] = w.restart(w.nodes[old], 2)
	w.announce()
	for _, p := range w.nodes {
		if w.pipe(p, w.nodes[old]) != nil {
			w.link(w.nodes[old], p, true)
			w.reconnect(w.nodes[old], p)
		}
	}
	w.advance(3 * time.Second)
	var first, later time.Duration
	var duplicates uint64
	for _, n := range w.nodes[old:] {
		took, again := write(n, "late")
		first += took
		duplicates += again
	}
	for _, n := range w.nodes[old:] {
		took, _ := write(n, "later")
		later += took
	}
	first, later, duplicates = first/(nodes-old), later/(nodes-old), duplicates/(nodes-old)
	t.Logf("first updates of new writers take %v with %d duplicates (%d when flooding); later updates take %v", first, duplicates, flood, later)
	if duplicates > flood/2 || first > later*5/4 {
		t.Error("want at most half the duplicates of flooding, and at most 25% more time than later updates")
	}
}

// Unwanted links can close at any time, while most writers are silent. Their trees heal at once, so
// a new writer that follows them reaches all nodes without a round.
func TestTreesHealAfterLinksClose(t *testing.T) {
	t.Parallel()
	const nodes, rounds = 60, 5
	w := newLinkedWorld(t, 1, nodes, noRounds)
	w.skipChecks = true // for speed
	w.faults.delay = 5 * time.Millisecond
	write := func(n *node, key string) {
		t.Helper()
		w.mustWrite(n, "s", key, "v")
		w.advance(100 * time.Millisecond)
		if !w.equal() {
			t.Errorf("key %s has not reached all nodes", key)
			w.advance(10 * time.Second)
		}
	}
	byExchange := func(s engine.Stats) uint64 { return s.UpdatesApplied - s.LiveApplied }
	for round := range rounds {
		var more [][2]*node
		for i, n := range w.nodes {
			p := w.nodes[(i+7+round*10)%nodes]
			if w.pipe(n, p) == nil {
				more = append(more, [2]*node{n, p}, [2]*node{p, n})
			}
		}
		for _, p := range more {
			w.pipes[[2]string{p[0].name, p[1].name}] = &pipe{from: p[0].name, to: p[1].name}
			w.link(p[0], p[1], true)
		}
		w.advance(3 * time.Second)
		for i, n := range w.nodes[:3] { // new writers follow the trees of the first two
			write(n, fmt.Sprint("old", round, i))
		}
		for _, p := range more {
			delete(w.pipes, [2]string{p[0].name, p[1].name})
			w.link(p[0], p[1], false)
		}
		w.advance(3 * time.Second)
		slow := w.sum(byExchange)
		for i, n := range w.nodes[3+round*10:][:10] {
			write(n, fmt.Sprint("new", round, i))
		}
		if n := w.sum(byExchange) - slow; n > 0 {
			t.Errorf("%d updates arrived in exchanges, want 0", n)
		}
	}
}
