//go:build long

package sim_test

import (
	"bytes"
	"context"
	"errors"
	"math"
	"math/rand"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/flowcontrol"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/sim"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func TestConfig(t *testing.T) {
	for _, tt := range []struct {
		field string
		cfg   sim.Config
	}{
		{"Config.Nodes", sim.Config{Nodes: -1}},
		{"Config.Check", sim.Config{Check: 9}},
		{"Config.Disk.Lag", sim.Config{Disk: &sim.Disk{}}},
		{"Config.Link: Loss", sim.Config{Link: sim.Link{Loss: 1.1}}},
		{"Config.Link: Duplicate", sim.Config{Link: sim.Link{Duplicate: math.NaN()}}},
		{"Config.Link: Late", sim.Config{Link: sim.Link{Late: -1}}},
		{"Config.Link: MaxLate", sim.Config{Link: sim.Link{MaxLate: -1}}},
		{"Config.Models", sim.Config{Models: func() map[string]model.Model { return nil }}},
		{"Config.Budget", sim.Config{Engine: engine.Config{Budget: -1}}},
	} {
		if _, err := sim.New(tt.cfg); err == nil || !strings.Contains(err.Error(), tt.field) {
			t.Errorf("New = %v, want an error that names %s", err, tt.field)
		}
	}
	s := start(t, sim.Config{})
	if err := s.SetLink(sim.Link{Loss: 2}); err == nil {
		t.Error("SetLink with a loss of 2 succeeded, want an error")
	}
	if n := s.Join(strings.Repeat("x", message.MaxName+1)); n != nil || s.Step() == nil {
		t.Errorf("Join with a name that is too long = %v, want nil and an error from Step", n)
	}
}

// Time passes with or without events. Functions run when they are due, and those with the same time
// run in the order in which they were scheduled.
func TestTime(t *testing.T) {
	s := start(t, sim.Config{})
	var got []string
	record := func(what string) func() {
		return func() { got = append(got, what+" "+s.Now().Sub(s.Start()).String()) }
	}
	s.At(3*time.Second, record("b"))
	s.At(time.Second, func() { record("a")(); s.At(0, record("late")) })
	s.At(3*time.Second, record("c"))
	run(t, s, 3*time.Second)
	s.At(5*time.Second, record("never"))
	run(t, s, time.Second)
	if want := "a 1s, late 1s, b 3s, c 3s"; strings.Join(got, ", ") != want {
		t.Errorf("got %v, want %s", got, want)
	}
	if d := s.Now().Sub(s.Start()); d != 4*time.Second {
		t.Errorf("elapsed time = %v, want 4 s", d)
	}
	if err := s.Until(time.Second, "something", func() bool { return false }); err == nil || !strings.Contains(err.Error(), "something") {
		t.Errorf("Until = %v, want a timeout that names the condition", err)
	}
}

// A node that leaves hands off its writes. A node that crashes does not.
func TestLeaveAndCrash(t *testing.T) {
	for _, leave := range []bool{true, false} {
		s := start(t, sim.Config{Seed: 1, Nodes: 3, Link: sim.Link{Delay: sim.Constant(10 * time.Millisecond)}})
		run(t, s, 20*time.Second) // let the gossip interval grow
		n := s.Node("n0")
		put(t, s, n, "k", "last words")
		if leave {
			s.Leave(n)
		} else {
			s.Crash(n)
		}
		run(t, s, 10*time.Second)
		if n.Up() {
			t.Errorf("leave %t: the node is still up", leave)
		}
		if err := s.Write(n, "s", model.Draft{}); !errors.Is(err, sim.ErrDown) {
			t.Errorf("Write on a stopped node = %v, want ErrDown", err)
		}
		converge(t, s, 0)
		if known := get(s.Node("n1"), "k") == "last words"; known != leave {
			t.Errorf("leave %t: a peer has the last write: %t, want %t", leave, known, leave)
		}
	}
}

// A node that restarts with its state keeps its writes and its epoch. A node that restarts empty
// keeps neither.
func TestRestart(t *testing.T) {
	for _, keep := range []bool{true, false} {
		s := start(t, sim.Config{Seed: 1, Nodes: 2})
		n := s.Node("n0")
		put(t, s, n, "k", "v")
		self := n.Engine().Self()
		s.Crash(n)
		run(t, s, time.Second)
		if got := s.Restart(n, keep); got != n || !n.Up() {
			t.Errorf("keep %t: Restart = %v, up %t; want the same node, up", keep, got, n.Up())
		}
		converge(t, s, 0)
		if got, same := get(s.Node("n1"), "k") == "v", n.Engine().Self() == self; got != keep || same != keep {
			t.Errorf("keep %[1]t: write survived: %[2]t, same epoch: %[3]t; want both %[1]t", keep, got, same)
		}
	}
}

// A paused node receives its messages after it resumes.
func TestPause(t *testing.T) {
	s := start(t, sim.Config{Seed: 1, Nodes: 2})
	n := s.Node("n1")
	s.Pause(n)
	put(t, s, s.Node("n0"), "k", "v")
	run(t, s, 10*time.Second)
	if got := get(n, "k"); got != "nothing" {
		t.Errorf("a paused node has %q, want nothing", got)
	}
	if !s.Converged() {
		t.Error("Converged = false, want true, because paused nodes do not count")
	}
	s.Resume(n)
	converge(t, s, 0)
	if got := get(n, "k"); got != "v" {
		t.Errorf(`the resumed node has %q, want "v"`, got)
	}
}

// Two nodes that have removed each other do not communicate until one of them recalls the other.
func TestForget(t *testing.T) {
	s := start(t, sim.Config{Seed: 1, Nodes: 2})
	a, b := s.Node("n0"), s.Node("n1")
	s.Forget(a, b)
	s.Forget(b, a)
	put(t, s, a, "k", "v")
	run(t, s, time.Minute)
	if got := get(b, "k"); got != "nothing" {
		t.Errorf("the unreachable node has %q, want nothing", got)
	}
	s.Recall(b, a)
	converge(t, s, 0)
}

// Cuts drop messages in one or both directions, and each side converges separately.
func TestCuts(t *testing.T) {
	s := start(t, sim.Config{Seed: 1, Nodes: 5})
	s.Cut(sim.Isolate("n4"))
	put(t, s, s.Node("n0"), "k", "v")
	converge(t, s, 0)
	if got := get(s.Node("n4"), "k"); got != "nothing" {
		t.Errorf("the unreachable node has %q, want nothing", got)
	}
	s.Heal()
	if s.Converged() {
		t.Error("Converged = true immediately after Heal, want false")
	}
	converge(t, s, 0)
	one := sim.OneWay(rand.New(rand.NewSource(1)), s.Nodes())
	two := sim.Halves(rand.New(rand.NewSource(1)), s.Nodes())
	ways := 0
	for _, a := range s.Nodes() {
		for _, b := range s.Nodes() {
			if two(a.Name(), b.Name()) != two(b.Name(), a.Name()) || one(a.Name(), b.Name()) && one(b.Name(), a.Name()) {
				t.Errorf("%s and %s: want Halves to be symmetric, and OneWay to cut at most one direction", a.Name(), b.Name())
			}
			if one(a.Name(), b.Name()) {
				ways++
			}
		}
	}
	if ways == 0 {
		t.Error("OneWay cuts nothing")
	}
}

// In the paper's setup, with atomic exchanges and one peer per round, flow control gives all nodes
// about the same rate.
func TestUniformFlow(t *testing.T) {
	t.Parallel()
	codec := new(sim.CountUpdates)
	cfg := paperEngine()
	cfg.Codec = codec
	s := start(t, sim.Config{
		Seed: 1, Nodes: 16, Uniform: true, Check: sim.Off, Remember: -1, Engine: cfg,
		Flow: func(string) flowcontrol.Controller { return new(flowcontrol.Quota) },
	})
	for _, n := range s.Nodes() {
		n.SetDesired(100)
	}
	s.Load(sim.Load{Throttled: true, Draft: byteKey})
	rates := func() (lo, hi float64) {
		lo = math.Inf(1)
		for _, n := range s.Nodes() {
			if rho, tau := n.Rates(); rho != 100 {
				t.Fatalf("desired rate = %v, want 100", rho)
			} else {
				lo, hi = min(lo, tau), max(hi, tau)
			}
		}
		return lo, hi
	}
	capacity := 2 * 100.0 / 15
	run(t, s, 60*time.Second)
	if lo, hi := rates(); lo < 0.5*capacity || hi > 1.1*capacity {
		t.Errorf("rates range from %.2f to %.2f, want 0.5 to 1.1 times the capacity %.2f", lo, hi, capacity)
	}
	codec.SetCost(2) // equivalent to halving the budgets
	run(t, s, 60*time.Second)
	if lo, hi := rates(); lo < 0.25*capacity || hi > 0.55*capacity {
		t.Errorf("with half the budget, rates range from %.2f to %.2f, want 0.25 to 0.55 times %.2f", lo, hi, capacity)
	}
}

// With instant exchanges, one update reaches all N nodes after about 0.81·ln N + 0.6 rounds.
func TestSpread(t *testing.T) {
	t.Parallel()
	const n, runs = 100, 20
	sum := 0.0
	for seed := range int64(runs) {
		s := start(t, sim.Config{Seed: seed, Nodes: n, Uniform: true, Check: sim.Off, Engine: paperEngine()})
		run(t, s, 3*time.Second)
		must(t, s.Write(s.Node("n0"), "s", model.Draft{Key: []byte("k")}))
		sum += converge(t, s, time.Minute).Seconds()
	}
	want := 0.81*math.Log(n) + 0.6
	if got := sum / runs; math.Abs(got-want) > 0.5 {
		t.Errorf("the update reached all nodes after %.2f rounds, want %.2f", got, want)
	}
}

// Each kind of load writes at its configured rate.
func TestLoads(t *testing.T) {
	for _, tt := range []struct {
		name     string
		load     sim.Load
		lo, hi   uint64 // bounds on the number of writes in 100 s
		majority bool   // the first node makes most of the writes
	}{
		{"Poisson", sim.Load{Rate: 10}, 900, 1100, false},
		{"per node", sim.Load{PerNode: 2}, 900, 1100, false},
		{"paced", sim.Load{PerNode: 2, Paced: true}, 990, 1000, false},
		{"paced fractions", sim.Load{Rate: 1, Paced: true}, 95, 100, false},
		{"bursts", sim.Load{Rate: 40, Burst: sim.Burst{On: time.Second, Off: 3 * time.Second}}, 850, 1150, false},
		{"until", sim.Load{Rate: 100, Until: 10 * time.Second}, 850, 1150, false},
		{"Zipf", sim.Load{Rate: 10, Weight: sim.Zipf(2)}, 900, 1100, true},
		{"Zipf, paced", sim.Load{Rate: 10, Weight: sim.Zipf(2), Paced: true}, 980, 1000, true},
		{"one node", sim.Load{Rate: 10, Nodes: []string{"n0", "nobody"}, Weight: func(i int) float64 { return float64(1 - i) }}, 900, 1100, true},
		{"no weight", sim.Load{Rate: 10, Weight: func(int) float64 { return 0 }}, 0, 0, false},
	} {
		quiet := engine.Config{Interval: time.Hour, MinInterval: time.Hour, MaxInterval: time.Hour}
		s := start(t, sim.Config{Seed: 1, Nodes: 5, Check: sim.Off, Engine: quiet})
		s.Load(tt.load)
		run(t, s, 100*time.Second)
		self := s.Node("n0").Engine()
		first := self.Stats().UpdatesWritten
		if n := s.Counts()["write"]; n < tt.lo || n > tt.hi || (first > n/2) != tt.majority {
			t.Errorf("%s: %d writes, want %d to %d; %d by the first node", tt.name, n, tt.lo, tt.hi, first)
		}
	}
}

// A model's own methods can write and watch. A watch loop advances the simulation.
func TestHandles(t *testing.T) {
	s := start(t, sim.Config{Seed: 1, Nodes: 3, Models: func() map[string]model.Model {
		return map[string]model.Model{"m": new(model.Map[int])}
	}})
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	at := func(i int) *model.Map[int] { return s.Nodes()[i].Model("m").(*model.Map[int]) }
	for i := range 3 {
		s.At(time.Duration(i)*time.Second, func() {
			if err := at(0).Set(ctx, "k", i); err != nil {
				t.Error(err)
			}
		})
	}
	var got []int
	for e := range at(2).Watch(ctx, model.WatchConfig{}) {
		if !e.Deleted {
			got = append(got, e.Value)
		}
		if e.Value == 2 {
			break
		}
	}
	if len(got) == 0 || got[len(got)-1] != 2 {
		t.Errorf("the watch reported %v, want a sequence that ends with 2", got)
	}
	if now := s.Now().Sub(s.Start()); now < 2*time.Second || now > 4*time.Second {
		t.Errorf("the watch advanced the time to %v, want 2 to 4 s", now)
	}
	cancel()
	if err := at(0).Set(ctx, "k", 9); !errors.Is(err, context.Canceled) {
		t.Errorf("Set after cancel = %v, want context.Canceled", err)
	}
	converge(t, s, 0)
}

// A trace has a line for each kind of event, whether or not messages are encoded.
func TestTrace(t *testing.T) {
	for _, codec := range []message.Codec{nil, new(sim.CountUpdates)} {
		var b bytes.Buffer
		s := start(t, sim.Config{Seed: 1, Nodes: 2, Engine: engine.Config{Codec: codec}, Link: sim.Link{Loss: 0.3, Duplicate: 0.3, Late: 0.1}, Trace: &b})
		s.Load(sim.Load{Rate: 5, Draft: byteKey})
		run(t, s, 5*time.Second)
		s.Cut(sim.Isolate("n0"))
		run(t, s, time.Second)
		s.Heal()
		s.Crash(s.Node("n0"))
		s.Restart(s.Node("n0"), false)
		for _, what := range []string{
			"0.000000000 join n0", "tick n1", "write n0 \"s\" ", "send n0>n1 ", "lost ", "cut off ", "arrive n1>n0 ",
			"6.000000000 heal", "6.000000000 crash n0", "6.000000000 restart n0",
		} {
			if !strings.Contains(b.String(), what) {
				t.Errorf("codec %T: the trace does not contain %q", codec, what)
			}
		}
	}
	if _, err := sim.New(sim.Config{Nodes: 1, Trace: failingWriter{}}); err == nil {
		t.Error("New with a failing Trace writer succeeded, want an error")
	}
}

// failingWriter is an io.Writer that always fails.
type failingWriter struct{}

func (failingWriter) Write([]byte) (int, error) { return 0, errors.New("full") }
