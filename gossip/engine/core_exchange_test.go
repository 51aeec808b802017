package engine_test

import (
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// Nodes with the same seed number their exchanges differently. Otherwise two exchanges that they
// start with each other would be mistaken for one.
func TestExchangeIDsDifferWithSameSeed(t *testing.T) {
	t.Parallel()
	now := startTime
	first := func(self, peer string) uint64 {
		e, err := engine.New(now, engine.Config{
			Self: clock.Replica{Node: self, Epoch: 1}, Cluster: "c", Codec: wire.New("c"), Rand: rand.New(rand.NewSource(1)),
		})
		if err != nil {
			t.Fatal(err)
		}
		e.SetPeer(now, peer, engine.PeerAlive)
		out := e.Tick(e.Next())
		if len(out.Send) != 1 || out.Send[0].Message.Kind != message.Syn {
			t.Fatalf("%s begins with %v, want a SYN", self, out.Send)
		}
		return out.Send[0].Message.Exchange
	}
	a, b := first("a", "b"), first("b", "a")
	if distance := max(a, b) - min(a, b); distance < 1<<20 {
		t.Errorf("the first exchanges of a and b are %d and %d, want them far apart", a, b)
	}
}

// A node catches up while it writes, even if the round trip is far above MinInterval: the next
// round does not abort the exchange.
func TestLongRoundTrip(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, engine.Config{})
	w.skipChecks = true
	a, x := w.nodes[0], w.nodes[1]
	const many = 3000
	w.mustWriteDrafts(a, "s", drafts(many, func(i int) model.Draft { return draft(fmt.Sprint("k", i), strings.Repeat("v", 150)) })...)
	w.lag = func(string, string, bool) time.Duration { return 100 * time.Millisecond }
	writes := 0
	start := w.now
	took := w.until(10*time.Second, "x has all updates of a", func() bool {
		if due := int(w.now.Sub(start) / (10 * time.Millisecond)); writes < due {
			writes++
			w.mustWrite(x, "s", "mine", fmt.Sprint(writes))
		}
		return x.e.Vector().Version(a.e.Self()) == many
	})
	if s := x.e.Stats().Exchanges; s.Timeout+s.Partial > s.Started/2 {
		t.Errorf("after %v: exchanges = %+v, want at most half of them partial or timed out", took, s)
	}
}

// Nodes converge even if every round trip takes longer than Interval, because the wait for an
// answer adapts to the round-trip time.
func TestRoundTripsLongerThanInterval(t *testing.T) {
	t.Parallel()
	for _, lag := range []time.Duration{600 * time.Millisecond, time.Second, 2 * time.Second} {
		for _, window := range []int{-1, 0, 64 << 10} {
			t.Run(fmt.Sprint(lag, " ", window), func(t *testing.T) {
				t.Parallel()
				w := newWorld(t, 1, 2, engine.Config{Window: window})
				w.skipChecks = true
				w.lag = func(string, string, bool) time.Duration { return lag }
				a, x := w.nodes[0], w.nodes[1]
				for i := range 3000 { // most are overwritten, which leaves open holes
					w.mustWrite(a, "s", fmt.Sprint("k", i%700), strings.Repeat("v", 150))
					w.mustWrite(x, "s", fmt.Sprint("j", i%100), "mine")
				}
				w.until(time.Minute, "both nodes are clean and converged", func() bool {
					return a.e.Clean() && x.e.Clean() && sameVector(a, x)
				})
			})
		}
	}
}

// If only datagrams arrive, updates that fit in datagrams still reach all nodes. Streams are used
// again once they work.
func TestStreamsThatDoNotArrive(t *testing.T) {
	t.Parallel()
	for _, loss := range []float64{0, 0.2} {
		w := newWorld(t, 1, 5, engine.Config{})
		w.faults.loss, w.faults.delay = loss, 2*time.Millisecond
		datagrams, streams := 0, 0
		lost := true
		w.intercept = func(m *message.Message, d *delivery) bool {
			if len(d.bytes) <= 1400 {
				datagrams++
				return true
			}
			streams++
			return !lost
		}
		const each = 60
		write := func(n *node, desc string) {
			w.mustWriteDrafts(n, "s", drafts(each, func(i int) model.Draft { return draft(fmt.Sprint(desc, i), strings.Repeat("v", 100)) })...)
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
		w.advance(3 * time.Minute)
		datagrams, streams = 0, 0
		write(w.nodes[0], "again")
		w.converge(5 * time.Second)
		if streams == 0 {
			t.Errorf("loss %v: sent %d datagrams and no streams after streams recovered", loss, datagrams)
		}
	}
}

// A node that refuses an update from one peer soon gets it from another, even if datagrams to or
// from that peer are lost and only the link works.
func TestRefusedUpdateComesFromAnotherPeer(t *testing.T) {
	t.Parallel()
	const interval = 200 * time.Millisecond
	for desc, isLost := range map[string]func(from, to string) bool{
		"no loss":                  func(_, _ string) bool { return false },
		"datagrams to it are lost": func(_, to string) bool { return to == "n01" },
		"datagrams are lost":       func(from, to string) bool { return from == "n01" || to == "n01" },
	} {
		for seed := range int64(10) {
			w := newWorld(t, seed, 3, engine.Config{Interval: interval})
			w.faults.delay = 2 * time.Millisecond
			author, bob, forger := w.nodes[0], w.nodes[1], w.nodes[2]
			w.mustWrite(author, "s", "key", "genuine")
			w.converge(5 * time.Second)
			w.crash(author)
			w.intercept = func(m *message.Message, d *delivery) bool {
				if m.From.Node == forger.name && len(m.Batches) > 0 { // as if its updates had been refused
					honest := *m
					honest.Batches = slices.DeleteFunc(slices.Clone(m.Batches), func(b message.Batch) bool { return b.Replica == author.e.Self() })
					d.bytes = w.codec.Encode(&honest)
				}
				return true
			}
			w.lag = func(from, to string, stream bool) time.Duration {
				if !stream && isLost(from, to) {
					return time.Hour
				}
				return 0
			}
			carol := w.add("n03")
			w.announce()
			w.connect()
			begin := w.now
			for carol.models["s"].byKey["key"] == nil && w.now.Sub(begin) < time.Minute {
				w.step()
			}
			if took := w.now.Sub(begin); took > 5*interval {
				t.Errorf("%s, seed %d: %s got the update from %s after %v, want at most %v", desc, seed, carol.name, bob.name, took, 5*interval)
			}
		}
	}
}
