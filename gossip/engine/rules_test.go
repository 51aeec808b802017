package engine_test

import (
	"errors"
	"fmt"
	"math/rand"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/wire"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var writer = clock.Replica{Node: "writer", Epoch: 1}

// update returns an update of writer.
func update(version clock.Version, key string) *model.Update {
	return &model.Update{
		Dot:  clock.Dot{Replica: writer, Version: version},
		Time: clock.TimestampOf(time.UnixMilli(1_700_000_000_000)) + clock.Timestamp(version), Space: "s",
		Key: []byte(key), Value: []byte(fmt.Sprint("v", version)),
	}
}

// message returns a message from "peer" with the given batches.
func message(kind engine.Kind, exchange uint64, batches ...engine.Batch) *engine.Message {
	return &engine.Message{
		Kind: kind, From: clock.Replica{Node: "peer", Epoch: 1}, To: 1_700_000_000_000, Exchange: exchange,
		MaxUpdate: 1 << 20, Credit: 1 << 20, Batches: batches,
	}
}

// This test feeds batches to a single engine and checks each rule of R3.
func TestBatchRules(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	give := func(m *engine.Message) engine.Output {
		t.Helper()
		return give(t, w, n, m)
	}
	knows := func(want clock.Version) {
		t.Helper()
		if got := n.e.Vector().Version(writer); got != want {
			t.Fatalf("V is %d, want %d", got, want)
		}
	}
	u := func(vs ...clock.Version) (all []*model.Update) {
		for _, v := range vs {
			all = append(all, update(v, fmt.Sprint("k", v)))
		}
		return all
	}
	// A gapless batch is applied without an exchange.
	give(message(engine.Push, 99, engine.Batch{Replica: writer, Through: 2, Updates: u(1, 2)}))
	knows(2)
	// A duplicate has no effect.
	give(message(engine.Push, 99, engine.Batch{Replica: writer, Through: 2, Updates: u(1, 2)}))
	knows(2)
	// If a batch starts below the vector, the known part is skipped.
	give(message(engine.Push, 99, engine.Batch{Replica: writer, From: 1, Through: 3, Updates: u(2, 3)}))
	knows(3)
	// A batch that starts above the vector triggers one PULL, and no other while that is in flight.
	out := give(message(engine.Push, 99, engine.Batch{Replica: writer, From: 5, Through: 6, Updates: u(6)}))
	knows(3)
	if len(out.Send) != 1 || out.Send[0].Message.Kind != engine.Pull || out.Send[0].Message.Digest.Entries[0].Version != 3 {
		t.Fatalf("a gap was answered with %+v, want one pull from 3 on", out.Send)
	}
	if out := give(message(engine.Push, 99, engine.Batch{Replica: writer, From: 5, Through: 6, Updates: u(6)})); len(out.Send) != 0 {
		t.Fatalf("got a second PULL %+v, want none", out.Send)
	}
	// An open hole in an unknown exchange is refused, because the sender's vector is unknown (R4).
	give(message(engine.Fin, 98, engine.Batch{Replica: writer, From: 3, Through: 6, Updates: u(6)}))
	knows(3)
	if s := n.e.Stats(); s.BatchesRefused != 1 || s.Gaps != 2 || s.Pulls != 1 {
		t.Fatalf("Stats = %+v, want 1 refused batch, 2 gaps, and 1 pull", s)
	}
	// A closed hole is accepted and leaves the node clean.
	give(message(engine.Fin, 98, engine.Batch{Replica: writer, From: 3, Through: 6, Closed: true, Updates: u(6)}))
	knows(6)
	if !n.e.Clean() {
		t.Fatal("the node is dirty after a closed hole, want clean")
	}
}

// A closed hole leaves the node dirty if the batch with its successor was not applied.
func TestClosedHoleWithoutItsSuccessor(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	other := clock.Replica{Node: "other", Epoch: 1}
	successor := update(9, "k1")
	successor.Replica = other
	m := message(engine.Push, 1,
		engine.Batch{Replica: writer, Through: 2, Closed: true, Updates: []*model.Update{update(2, "k2")}},
		engine.Batch{Replica: other, From: 8, Through: 9, Updates: []*model.Update{successor}}) // a gap
	if _, err := n.e.Step(w.now, m); err != nil {
		t.Fatal(err)
	}
	if n.e.Clean() || n.e.Vector().Version(writer) != 2 {
		t.Fatalf("clean %t at %v; want dirty, with 2 applied", n.e.Clean(), n.e.Vector())
	}
}

// A write that is too large is rejected and does not block later writes (R2).
func TestTooLarge(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, engine.Config{MaxUpdate: 1000})
	a, b := w.nodes[0], w.nodes[1]
	err := w.write(a, "s", "k", strings.Repeat("x", 1001))
	if !errors.Is(err, engine.ErrTooLarge) {
		t.Fatalf("got %v, want ErrTooLarge", err)
	}
	if a.e.Vector().Len() != 0 {
		t.Fatalf("vector = %v after a rejected write, want empty", a.e.Vector())
	}
	w.mustWrite(a, "s", "k", strings.Repeat("x", 800))
	w.converge(10 * time.Second)
	if u := b.models["s"].byKey["k"]; u == nil || len(u.Value) != 800 {
		t.Fatalf("b has %v, want a value of 800 bytes", u)
	}
	if err := w.write(a, "nowhere", "k", "v"); !errors.Is(err, engine.ErrNotAttached) {
		t.Fatalf("got %v, want ErrNotAttached", err)
	}
}

// The largest update fits in the smallest stream message, and does not block other replicas.
func TestLargestUpdateFits(t *testing.T) {
	t.Parallel()
	cfg := engine.Config{MaxUpdate: 1000, MaxStream: 1512, MaxDatagram: 512, Budget: 1}
	w := newWorld(t, 5, 8, cfg)
	size := 1000
	for size > 0 && w.write(w.nodes[0], "s", "large", strings.Repeat("x", size)) != nil {
		size--
	}
	for _, n := range w.nodes {
		w.mustWrite(n, "s", n.name, "small")
	}
	w.converge(time.Minute)
	if size < 850 {
		t.Errorf("the largest value in an update of 1000 bytes has %d bytes, want at least 850", size)
	}
}

// A space without a model is relayed unchanged. A model that is attached later receives all of it
// (R14).
func TestRelayAndLateAttach(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 0, engine.Config{})
	w.spaces = []string{"a", "b"}
	first := w.add("first")
	w.spaces = nil
	relay := w.add("relay")
	w.spaces = []string{"a", "b"}
	last := w.add("last")
	w.announce()
	w.cut = func(from, to string) bool { return from != "relay" && to != "relay" }
	for i := range 20 {
		w.mustWrite(first, "a", fmt.Sprint("k", i%3), fmt.Sprint(i))
		w.mustWrite(first, "b", "k", fmt.Sprint(i))
		w.run(40 * time.Millisecond)
	}
	w.mustWrite(first, "a", "k0", "")
	w.converge(time.Minute)
	for _, s := range relay.e.Spaces() {
		if s.Attached || s.Updates == 0 {
			t.Fatalf("the relay's space = %+v, want it unattached and not empty", s)
		}
	}
	if got, want := last.models["a"].byKey["k2"].Value, first.models["a"].byKey["k2"].Value; string(got) != string(want) {
		t.Fatalf("got %q through the relay, want %q", got, want)
	}
	relay.models["a"] = newRegister()
	if err := relay.e.Attach("a", relay.models["a"]); err != nil {
		t.Fatal(err)
	}
	if err := relay.e.Check(); err != nil {
		t.Fatal(err)
	}
	w.checkAll()
	if err := relay.e.Attach("a", newRegister()); !errors.Is(err, engine.ErrAttached) {
		t.Fatalf("got %v, want ErrAttached", err)
	}
}

// A node that restarts with an earlier epoch than the cluster knows, or with a replica ID that was
// used before, starts a new epoch and reissues its writes (R1).
func TestNewEpoch(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, engine.Config{})
	a := w.nodes[0]
	w.mustWrite(a, "s", "before", "crash")
	w.converge(10 * time.Second)
	old := a.e.Self()
	start := w.now
	w.nodes = w.nodes[1:]
	for _, back := range []time.Duration{time.Hour, 0} { // first the wall clock steps back, then an epoch is reused
		real := w.now
		w.now = start.Add(-back)
		if back == 0 {
			w.now = time.UnixMilli(int64(old.Epoch))
		}
		n := w.add("n00")
		w.now = real
		w.lax = back == 0 // a reused epoch causes a fork, which the node must resolve
		w.mustWrite(n, "s", "again", fmt.Sprint("later", back))
		w.announce()
		w.converge(time.Minute)
		w.run(5 * time.Second)
		if n.e.Self().Epoch <= old.Epoch || n.e.Stats().Epochs == 0 {
			t.Fatalf("Self = %v, want an epoch after %v; %d new epochs", n.e.Self(), old, n.e.Stats().Epochs)
		}
		for _, m := range w.nodes {
			if u := m.models["s"].byKey["again"]; u == nil || string(u.Value) != fmt.Sprint("later", back) {
				t.Fatalf("%s has %v, want the write from after the restart", m.name, u)
			}
			if m.models["s"].byKey["before"] == nil {
				t.Fatalf("%s lost the write from before the restart", m.name)
			}
			if err := m.e.Check(); err != nil {
				t.Fatal(err)
			}
		}
		w.mustWrite(n, "s", "more", "than the twin will have")
		w.converge(time.Minute)
		old = n.e.Self()
		w.nodes = w.nodes[:1]
	}
}

// A message that violates the protocol is rejected and changes nothing.
func TestBadMessages(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{MaxReplicas: 500})
	e := w.nodes[0].e
	for name, spoil := range map[string]func(*engine.Message){
		"no sender":     func(m *engine.Message) { m.From.Node = "" },
		"long sender":   func(m *engine.Message) { m.From.Node = strings.Repeat("x", engine.MaxName+1) },
		"own name":      func(m *engine.Message) { m.From.Node = "n00" },
		"kind":          func(m *engine.Message) { m.Kind = 77 },
		"partial syn":   func(m *engine.Message) { m.Kind = engine.Syn },
		"part of push":  func(m *engine.Message) { m.Digest.Parts = 2 },
		"part too high": func(m *engine.Message) { m.Kind, m.Digest = engine.Syn, engine.Digest{Full: true, Part: 2, Parts: 2} },
		"part of many": func(m *engine.Message) {
			m.Kind, m.Batches = engine.Syn, nil
			m.Digest.Full, m.Digest.Parts = true, 2_000
		},
		"updates in a part, not the last one": func(m *engine.Message) { m.Kind, m.Digest = engine.Syn, engine.Digest{Full: true, Parts: 2} },
		"no repair step":                      func(m *engine.Message) { m.Kind = engine.Repair },
	} {
		m := message(engine.Push, 1, engine.Batch{Replica: writer, Through: 1, Updates: []*model.Update{update(1, "k")}})
		spoil(m)
		if out, err := e.Step(w.now, m); !errors.Is(err, engine.ErrMessage) || len(out.Send) > 0 {
			t.Errorf("%s: got %v, sends %v; want ErrMessage", name, err, out.Send)
		}
	}
	if e.Vector().Len() != 0 {
		t.Errorf("vector = %v, want empty", e.Vector())
	}
}

// A clock that runs far ahead does not affect other nodes. They hold its updates until their time
// catches up, keep replicating other writers, and do not adopt its HLC.
func TestHeldUpdates(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 3, subtract)
	fast := w.nodes[2]
	real := w.now
	w.now = real.Add(20 * time.Minute)
	w.mustWrite(fast, "s", "k", "from the future")
	w.now = real
	w.mustWrite(w.nodes[0], "s", "j", "now")
	w.run(20 * time.Second)
	for _, n := range w.nodes[:2] {
		if n.models["s"].byKey["k"] != nil || n.models["s"].byKey["j"] == nil {
			t.Fatalf("%s has k = %v and j = %v, want only j", n.name, n.models["s"].byKey["k"], n.models["s"].byKey["j"])
		}
	}
	if w.nodes[0].e.Stats().Held+w.nodes[1].e.Stats().Held == 0 {
		t.Error("Held = 0, want more")
	}
	w.mustWrite(w.nodes[1], "s", "i", "still now")
	if u := w.nodes[1].models["s"].byKey["i"]; u.Time.Time().After(w.now.Add(time.Minute)) {
		t.Errorf("a write at %v got the timestamp %v, want the local time", w.now, u.Time)
	}
	w.run(11 * time.Minute)
	w.converge(time.Minute)
}

// ownClockOnly is a configuration without cluster time, as in earlier releases.
var subtract = engine.Config{Formats: int(engine.FormatClocks)}

// A node whose clock is far ahead of most peers rejects local writes if it cannot correct the
// clock.
func TestClockAheadOfPeers(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, subtract)
	e := w.nodes[0].e
	e.SetPeer(w.now, "peer", engine.PeerAlive)
	m := message(engine.Push, 1)
	m.HLC = clock.TimestampOf(w.now.Add(-time.Hour))
	if _, err := e.Step(w.now, m); err != nil {
		t.Fatal(err)
	}
	if err := w.write(w.nodes[0], "s", "k", "v"); !errors.Is(err, engine.ErrClock) {
		t.Fatalf("got %v, want ErrClock", err)
	}
	m.HLC = clock.TimestampOf(w.now)
	if _, err := e.Step(w.now, m); err != nil {
		t.Fatal(err)
	}
	w.mustWrite(w.nodes[0], "s", "k", "v")
}

// The tables that messages can grow are bounded.
func TestLimits(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{MaxPeers: 3, MaxReplicas: 4, MaxSpaces: 2})
	e := w.nodes[0].e
	for i := range 10 {
		m := message(engine.Push, 1)
		m.From.Node = fmt.Sprint("peer", i%4)
		u := update(1, "k")
		u.Replica.Node, u.Space = fmt.Sprint("writer", i), fmt.Sprint("space", i)
		m.Batches = []engine.Batch{{Replica: u.Replica, Through: 1, Updates: []*model.Update{u}}}
		_, err := e.Step(w.now, m)
		if got, want := err != nil, i%4 == 3; got != want {
			t.Errorf("message %d: Step = %v, want an error: %t", i, err, want)
		}
	}
	if got := len(e.Spaces()); got != 2 {
		t.Errorf("got %d spaces, want 2", got)
	}
	if got := e.Vector().Len(); got > 4 {
		t.Errorf("got %d replicas, want at most 4", got)
	}
	if err := e.Check(); err != nil {
		t.Error(err)
	}
}

func TestConfigValidate(t *testing.T) {
	t.Parallel()
	good := engine.Config{Self: writer, Codec: wire.New(""), Rand: rand.New(rand.NewSource(1))}
	if err := good.Validate(); err != nil {
		t.Fatal(err)
	}
	long := strings.Repeat("x", engine.MaxName+1)
	for _, tt := range []struct {
		field string
		spoil func(*engine.Config)
	}{
		{"Self", func(c *engine.Config) { c.Self.Node = "" }},
		{"Self", func(c *engine.Config) { c.Self.Node = long }},
		{"Cluster", func(c *engine.Config) { c.Cluster = long }},
		{"Codec", func(c *engine.Config) { c.Codec = nil }},
		{"Rand", func(c *engine.Config) { c.Rand = nil }},
		{"Interval", func(c *engine.Config) { c.Interval = -1 }},
		{"MinInterval", func(c *engine.Config) { c.MinInterval = -1 }},
		{"MaxInterval", func(c *engine.Config) { c.MaxInterval = time.Millisecond }},
		{"Timeout", func(c *engine.Config) { c.Timeout = -1 }},
		{"MaxDrift", func(c *engine.Config) { c.MaxDrift = -1 }},
		{"Order", func(c *engine.Config) { c.Order = engine.Breadth + 1 }},
		{"Budget", func(c *engine.Config) { c.Budget = -1 }},
		{"MaxDatagram", func(c *engine.Config) { c.MaxDatagram = 10 }},
		{"MaxUpdate", func(c *engine.Config) { c.MaxUpdate = -5 }},
		{"MaxStream", func(c *engine.Config) { c.MaxStream = 1000 }},
		{"MaxPeers", func(c *engine.Config) { c.MaxPeers = -1 }},
		{"MaxReplicas", func(c *engine.Config) { c.MaxReplicas = -1 }},
		{"MaxSpaces", func(c *engine.Config) { c.MaxSpaces = -1 }},
	} {
		c := good
		tt.spoil(&c)
		if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "Config."+tt.field) {
			t.Errorf("invalid %s: Validate = %v, want an error that names the field", tt.field, err)
		}
		if _, err := engine.New(time.Now(), c); err == nil {
			t.Errorf("invalid %s: New succeeded, want an error", tt.field)
		}
	}
}
