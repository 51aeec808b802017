//go:build long

package engine_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// Reports alone are not worth a connection to a member without a link. Tombstones are collected
// all the same.
func TestReportsOpenNoConnections(t *testing.T) {
	t.Parallel()
	cfg := collecting
	cfg.MaxDatagram = 512
	cfg.MinInterval = time.Second // hurried rounds would stay on the links
	w := newLinkedWorld(t, 1, 20, cfg)
	w.skipChecks = true // for speed

	var sending *message.Message
	w.intercept = func(m *message.Message, _ *delivery) bool {
		sending = m
		return true
	}
	datagrams, streamed := map[message.Kind]int{}, map[message.Kind]int{}
	w.lag = func(from, to string, stream bool) time.Duration {
		switch isLinked := w.pipes[[2]string{from, to}] != nil; {
		case isLinked || len(sending.Reports) == 0:
		case stream:
			streamed[sending.Kind]++
		default:
			datagrams[sending.Kind]++
		}
		return 0
	}

	w.mustWrite(w.nodes[0], "s", "k", "")
	w.until(time.Minute, "the tombstone is collected", func() bool { return w.tombstones() == 0 })
	for _, kind := range []message.Kind{message.Ack, message.Fin} {
		if streamed[kind] > 0 || datagrams[kind] == 0 {
			t.Errorf("%v with reports to unlinked members: %d on streams and %d in datagrams, want only datagrams",
				kind, streamed[kind], datagrams[kind])
		}
	}
}

// An offer shows that the stream channel works, so it takes that channel whatever its reports.
func TestOfferWithReportsStaysOnStream(t *testing.T) {
	t.Parallel()
	cfg := collecting
	cfg.MaxDatagram = 512
	w := newLinkedWorld(t, 1, 20, cfg)
	w.skipChecks = true // for speed
	n := w.nodes[0]
	w.mustWrite(n, "s", "k", "")
	w.advance(5 * time.Second) // until all nodes have reported
	w.mustWrite(n, "s", "large", strings.Repeat("v", 500_000))

	n.e.SetPeer(w.now, "peer", engine.PeerAlive)
	peer := w.start("peer", 1, cfg)
	peer.e.SetPeer(w.now, n.name, engine.PeerAlive)
	request := peer.e.Meet(w.now, n.name).Send[0].Message
	request.Digest = message.Digest{Full: true, Base: request.Exchange}
	request.SetTakesOffers(true)
	ack := inject(t, w, n, request).Send[0]
	if !ack.Message.IsOffer() || !ack.Stream {
		t.Errorf("the ACK is an offer: %t, and on the stream channel: %t; want both", ack.Message.IsOffer(), ack.Stream)
	}
}

// newCollectingWorld returns an idle cluster with links that collects tombstones. It checks no
// invariants.
func newCollectingWorld(t *testing.T, nodes int) *world {
	w := newWorld(t, 1, nodes, collecting)
	w.skipChecks = true // for speed
	w.connect()
	w.advance(4 * time.Second) // until rounds are rare
	return w
}

// neighborOf returns a node that has a link to n.
func (w *world) neighborOf(n *node) *node {
	return w.nodes[slices.IndexFunc(w.nodes, func(o *node) bool { return w.pipe(n, o) != nil })]
}

// exchange runs one exchange that a starts with b, while time stands still.
func (w *world) exchange(a, b *node) {
	w.send(a, a.e.StartExchange(w.clock(a), b.name))
	w.drain()
}

func TestReportCrossesEachLinkOnce(t *testing.T) {
	t.Parallel()
	w := newCollectingWorld(t, 20)

	type crossing struct {
		link    [2]string
		author  clock.Replica
		written clock.Timestamp
	}
	crossed, copies := map[crossing]bool{}, 0
	w.intercept = func(m *message.Message, d *delivery) bool {
		link := [2]string{min(m.From.Node, d.to), max(m.From.Node, d.to)}
		if w.pipes[link] == nil {
			return true
		}
		for _, r := range m.Reports {
			crossed[crossing{link, r.Member, r.HLC}] = true
			copies++
		}
		return true
	}

	w.mustWrite(w.nodes[0], "s", "k", "")
	w.until(time.Minute, "the tombstone is collected", func() bool { return w.tombstones() == 0 })
	if limit := len(crossed) * 21 / 20; copies == 0 || copies > limit { // two exchanges may overlap
		t.Errorf("links carried %d copies of reports, want %d to %d", copies, len(crossed), limit)
	}
}

// A feed counts a report as sent even if its message is lost. The hashes then reveal the loss.
func TestNeighborRepeatsLostReports(t *testing.T) {
	t.Parallel()
	w := newCollectingWorld(t, 20)
	a := w.nodes[0]
	b := w.neighborOf(a)
	w.exchange(a, b)
	w.isolate(a)
	w.mustWrite(a, "s", "k", "")
	w.until(time.Minute, "the writer has reported", func() bool { return a.e.Stats().Reports > 0 })
	w.connectOnly(a, b)

	sent := 0
	w.intercept = func(m *message.Message, _ *delivery) bool {
		isOwn := func(r message.Report) bool { return r.Member.Node == a.name }
		if m.From.Node != a.name || !slices.ContainsFunc(m.Reports, isOwn) {
			return true
		}
		sent++
		return sent > 1
	}
	for range 3 {
		w.exchange(a, b)
	}
	if sent != 2 {
		t.Errorf("three exchanges carried the report %d times, want one lost copy and one more", sent)
	}
}

// Reports are not stored, so a neighbor that has restarted needs those that it had before.
func TestRestartedNeighborGetsAllReports(t *testing.T) {
	t.Parallel()
	const size = 36 // more than gossip puts in one message
	w := newCollectingWorld(t, size)
	a := w.nodes[0]
	b := w.neighborOf(a)
	w.mustWrite(a, "s", "k", "")
	w.until(time.Minute, "the tombstone is collected", func() bool { return w.tombstones() == 0 })
	w.exchange(b, a)

	b = w.restart(b, b.e.Self().Epoch+1)
	w.setPeerState(a, engine.PeerAlive, b)
	w.connectOnly(a, b)
	received := 0
	w.intercept = func(m *message.Message, d *delivery) bool {
		if d.to == b.name {
			received += len(m.Reports)
		}
		return true
	}
	w.exchange(b, a)
	if received != size {
		t.Errorf("the first exchange brought %d reports, want %d", received, size)
	}
}

// countRounds runs the rounds of n alone for the duration d, with no time for answers, and counts
// them.
func (w *world) countRounds(n *node, d time.Duration) (rounds int) {
	for end := w.now.Add(d); n.due().Before(end); rounds++ {
		w.now = n.due()
		n.e.Tick(w.now)
	}
	return rounds
}

func TestRoundsThatReportHurries(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name         string
		size         int
		changesSeats bool
		want         int
	}{
		{"full mesh", 16, false, 10},
		{"large cluster", 20, false, 7},
		{"seat change in a large cluster", 20, true, 11},
	} {
		w := newCollectingWorld(t, tt.size)
		n := w.nodes[0]
		w.isolate(n)
		if tt.changesSeats {
			isUnlinked := func(o *node) bool { return o != n && w.pipe(n, o) == nil }
			w.setPeerState(w.nodes[slices.IndexFunc(w.nodes, isUnlinked)], engine.PeerFailed, n)
		}
		w.mustWrite(n, "s", "k", "")
		w.advance(3 * time.Second) // until only reports hurry the node
		before := n.e.Stats().Reports
		w.until(time.Minute, "the node reports again", func() bool { return n.e.Stats().Reports > before })

		if got := w.countRounds(n, 900*time.Millisecond); got != tt.want {
			t.Errorf("%s: %d rounds followed the report, want %d", tt.name, got, tt.want)
		}
	}
}

func TestHurriedRoundsFavorNeighborsThatLackReports(t *testing.T) {
	t.Parallel()
	w := newCollectingWorld(t, 20)
	n := w.nodes[0]
	w.isolate(n)
	w.mustWrite(n, "s", "k", "")
	w.until(time.Minute, "the node has reported", func() bool { return n.e.Stats().Reports > 0 })

	// Send the report to every second neighbor.
	w.cut = nil
	lacks, neighbors, lacking := map[string]bool{}, 0, 0
	for _, o := range w.nodes {
		if w.pipe(n, o) == nil {
			continue
		}
		neighbors++
		if neighbors%2 == 0 {
			w.exchange(n, o)
			continue
		}
		lacks[o.name] = true
		lacking++
	}

	const draws = 1000
	later := w.now.Add(time.Minute) // no exchange is in progress
	hits := 0
	for range draws {
		if lacks[n.e.LinkedPartner(later)] {
			hits++
		}
	}
	if even := draws * lacking / neighbors; hits < even+draws/10 || hits == draws {
		t.Errorf("%d of %d rounds chose a neighbor that lacks the report, want well over %d, but not all", hits, draws, even)
	}
}

func TestPeersGetShortReports(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"member", "stream peer"} {
		w := newCollectingWorld(t, 3)
		n := w.nodes[0]
		w.mustWrite(n, "s", "k", "")
		w.until(time.Minute, "the tombstone is collected", func() bool { return w.tombstones() == 0 })

		peer := w.start("peer", 1, collecting)
		peer.e.SetPeer(w.now, n.name, engine.PeerAlive)
		if kind == "stream peer" {
			n.e.SetGuest(w.now, "peer", true)
		} else {
			n.e.SetPeer(w.now, "peer", engine.PeerAlive)
		}
		request := peer.e.Meet(w.now, n.name).Send[0].Message

		ack := inject(t, w, n, request).Send[0].Message
		if len(ack.Reports) == 0 || !ack.ShortReports {
			t.Errorf("%s: got %d reports with ShortReports = %t, want some with true", kind, len(ack.Reports), ack.ShortReports)
		}
	}
}

// Receiving a report hurries no rounds, and scheduled partners are seldom neighbors. Each round
// still passes it on to one more neighbor.
func TestEachRoundRelaysReportsToANeighbor(t *testing.T) {
	t.Parallel()
	w := newCollectingWorld(t, 40)
	n := w.nodes[0]
	author := w.neighborOf(n)
	news := newMessage(message.Fin, 1)
	news.From = author.e.Self()
	news.Reports = []message.Report{{Member: news.From, HLC: n.e.Now(w.now)}}
	inject(t, w, n, news)

	told := map[string]bool{}
	w.intercept = func(m *message.Message, d *delivery) bool {
		isOwn := m.From == n.e.Self()
		if isOwn && len(m.Reports) > 0 && w.pipes[[2]string{n.name, d.to}] != nil {
			told[d.to] = true
		}
		return isOwn || m.Kind == message.Ack // only n starts exchanges
	}
	want := n.e.Links() - 1
	for range want {
		w.advance(n.due().Sub(w.now) + time.Millisecond)
	}
	delete(told, author.name)
	if len(told) != want {
		t.Errorf("%d rounds brought the report to %d neighbors, want %d", want, len(told), want)
	}
}
