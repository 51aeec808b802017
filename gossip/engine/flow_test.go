//go:build long

package engine_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// flowRecorder is a Flow that records the exchanges reported to it.
type flowRecorder struct {
	rates     message.Rates
	exchanges []engine.Exchanged
}

func (l *flowRecorder) Rates(time.Time) message.Rates { return l.rates }
func (l *flowRecorder) Exchanged(_ time.Time, x engine.Exchanged) {
	l.exchanges = append(l.exchanges, x)
}

// Each exchange reports the rates of both nodes and the number of pending updates, once on each
// side (Paper §4).
func TestExchangesCarryRates(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 0, engine.Config{Budget: 100})
	var flows []*flowRecorder
	for i := range 2 {
		l := &flowRecorder{rates: message.Rates{Desired: float64(10 * i), Maximum: 5 + float64(i), Capacity: 100}}
		flows = append(flows, l)
		w.cfg.Flow = l
		w.add(fmt.Sprint("n", i))
	}
	w.announce()
	for i := range 30 { // about ten fit into the budget
		w.mustWrite(w.nodes[0], "s", fmt.Sprint("key", i), "value")
	}
	w.converge(time.Minute)
	w.run(10 * time.Second)

	mine, theirs := flows[0].rates, flows[1].rates
	overflows, quiet, initiated := 0, 0, 0
	for _, x := range flows[0].exchanges {
		x.Mine.Pending, x.Theirs.Pending = 0, 0
		if x.Mine != mine || x.Theirs != theirs || x.Peers != 1 || x.Peer != "n1" {
			t.Fatalf("n0 recorded %+v, want Mine %+v and Theirs %+v", x, mine, theirs)
		}
		if x.Pending > 0 && float64(x.Pending) > x.Budget && x.Budget < 20 {
			overflows++
		}
		if x.Pending == 0 {
			quiet++
		}
		if x.Initiated {
			initiated++
		}
	}
	if overflows == 0 || quiet == 0 || initiated == 0 || initiated == len(flows[0].exchanges) {
		t.Errorf("%d of %d exchanges over the budget, %d with nothing pending, %d initiated: want some of each", overflows, len(flows[0].exchanges), quiet, initiated)
	}
	asked := 0
	for _, n := range w.nodes {
		asked += int(n.e.Stats().Exchanges.Answered)
	}
	if sent := len(flows[0].exchanges) + len(flows[1].exchanges); sent != 2*asked {
		t.Errorf("%d exchanges were reported %d times, want twice each", asked, sent)
	}
}

// The budget is infinite until the first write and finite from then on. A controller would take
// long to recover from an infinite estimate.
func TestBudgetIsKnownFromTheFirstWrite(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 0, engine.Config{Budget: 1000})
	l := &flowRecorder{rates: message.Rates{Maximum: 5, Capacity: 100}}
	w.cfg.Flow = l
	n := w.add("n")
	w.cfg.Flow = nil
	w.add("peer")
	w.announce()
	w.run(10 * time.Second)
	quiet := len(l.exchanges)
	w.mustWrite(n, "s", "key", "value")
	w.converge(time.Minute)
	w.run(time.Second)
	for i, x := range l.exchanges {
		if known := x.Budget > 1 && x.Budget < 1000; known != (i >= quiet) {
			t.Errorf("exchange %d of %d, with %d before the first write: budget = %g, want it finite only after the write", i, len(l.exchanges), quiet, x.Budget)
		}
	}
	if quiet == 0 || quiet == len(l.exchanges) {
		t.Errorf("%d of %d exchanges were before the first write, want some before and some after", quiet, len(l.exchanges))
	}
}

// A peer without flow control is reported with zero rates.
func TestPeerWithoutFlow(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	l := &flowRecorder{rates: message.Rates{Maximum: 5, Capacity: 100}}
	w.cfg.Flow = l
	w.add("with")
	w.announce()
	w.run(10 * time.Second)
	for _, x := range l.exchanges {
		if x.Theirs != (message.Rates{}) {
			t.Fatalf("recorded %+v, want zero rates for the peer", x)
		}
	}
	if len(l.exchanges) == 0 {
		t.Error("no exchange was recorded")
	}
}
