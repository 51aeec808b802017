package engine_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// A message that violates the protocol is rejected and changes nothing.
func TestBadMessages(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{MaxReplicas: 500})
	e := w.nodes[0].e
	for name, mutate := range map[string]func(*message.Message){
		"no sender":    func(m *message.Message) { m.From.Node = "" },
		"long sender":  func(m *message.Message) { m.From.Node = strings.Repeat("x", message.MaxName+1) },
		"own name":     func(m *message.Message) { m.From.Node = "n00" },
		"kind":         func(m *message.Message) { m.Kind = 77 },
		"partial syn":  func(m *message.Message) { m.Kind = message.Syn },
		"part of push": func(m *message.Message) { m.Digest.Parts = 2 },
		"part too high": func(m *message.Message) {
			m.Kind, m.Digest = message.Syn, message.Digest{Full: true, Part: 2, Parts: 2}
		},
		"part of many": func(m *message.Message) {
			m.Kind, m.Batches = message.Syn, nil
			m.Digest.Full, m.Digest.Parts = true, 2_000
		},
		"updates in a part, not the last one": func(m *message.Message) { m.Kind, m.Digest = message.Syn, message.Digest{Full: true, Parts: 2} },
		"no repair step":                      func(m *message.Message) { m.Kind = message.Repair },
	} {
		m := newMessage(message.Push, 1, message.Batch{Replica: writer, Through: 1, Updates: []*model.Update{update(1, "k")}})
		mutate(m)
		if out, err := e.Step(w.now, m); !errors.Is(err, engine.ErrMessage) || len(out.Send) > 0 {
			t.Errorf("%s: got %v, sends %v; want ErrMessage", name, err, out.Send)
		}
	}
	if e.Vector().Len() != 0 {
		t.Errorf("vector = %v, want empty", e.Vector())
	}
}

// The tables that messages can grow are bounded.
func TestLimits(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{MaxPeers: 3, MaxReplicas: 4, MaxSpaces: 2})
	e := w.nodes[0].e
	for i := range 10 {
		m := newMessage(message.Push, 1)
		m.From.Node = fmt.Sprint("peer", i%4)
		u := update(1, "k")
		u.Replica.Node, u.Space = fmt.Sprint("writer", i), fmt.Sprint("space", i)
		m.Batches = []message.Batch{{Replica: u.Replica, Through: 1, Updates: []*model.Update{u}}}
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

// A member that invents thousands of replicas cannot exceed MaxReplicas, and blocks neither local
// writes nor known replicas.
func TestInventedReplicas(t *testing.T) {
	t.Parallel()
	const limit = 100
	w := newWorld(t, 1, 1, engine.Config{MaxReplicas: limit})
	n := w.nodes[0]
	good := clock.Replica{Node: "good"}
	inject(t, w, n, newMessage(message.Push, 1, batch(good, updateOf(good, 1, "first"))))
	for i := range 5000 {
		r := clock.Replica{Node: fmt.Sprint("invented-", i)}
		inject(t, w, n, newMessage(message.Push, uint64(i+2), batch(r, updateOf(r, 1, "k"))))
	}
	if got := n.e.Vector().Len(); got > limit {
		t.Errorf("%d replicas, want at most %d", got, limit)
	}
	if n.e.Stats().BatchesRefused == 0 {
		t.Error("BatchesRefused = 0, want more")
	}
	inject(t, w, n, newMessage(message.Push, 6000, batch(good, updateOf(good, 2, "second"))))
	if got := n.e.Vector().Version(good); got != 2 {
		t.Errorf("the known replica is at version %d, want 2", got)
	}
	if _, err := n.e.Write(w.now, "s", []model.Draft{{Key: []byte("own"), Value: []byte("v")}}); err != nil {
		t.Errorf("local Write = %v, want nil", err)
	}
}

// When the peer table is full (MaxPeers), a member evicts the non-member that has been silent the
// longest.
func TestMembersEvictNonMembers(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{MaxPeers: 3})
	n := w.nodes[0]
	hear := func(name string) error {
		m := syn(uint64(w.now.UnixNano()))
		m.From.Node = name
		_, err := n.e.Step(w.now, m)
		w.now = w.now.Add(time.Millisecond)
		return err
	}
	for _, name := range []string{"s1", "s2", "s3"} {
		if err := hear(name); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 { // the second time, the member is already known
		n.e.SetPeer(w.now, "member", engine.PeerAlive)
		if err := hear("s3"); err != nil {
			t.Errorf("Step from the most recent non-member = %v, want nil", err)
		}
	}
	if err := hear("s1"); !errors.Is(err, engine.ErrMessage) {
		t.Errorf("Step from the evicted non-member = %v, want ErrMessage", err)
	}
	w.now = n.e.Next()
	if out := n.e.Tick(w.now); len(out.Send) != 1 || out.Send[0].To != "member" {
		t.Errorf("the round sent %+v, want a SYN to the member", out.Send)
	}
}

// A message that passed through an Intake has the same effect as one that did not, even if it is
// modified afterward. The engine keeps no reference to the message's buffer.
func TestIntake(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 2, engine.Config{})
	r, o := clock.Replica{Node: "r"}, clock.Replica{Node: "o"}
	dead := updateOf(r, 2, "dead")
	dead.Kind, dead.Value = model.Tombstone, nil
	first := fin(1, batch(r, updateOf(r, 1, "a"), dead), batch(o, updateOf(o, 1, "b"), updateOf(o, 2, "c")))
	second := fin(2, message.Batch{Replica: r, From: 2, Through: 4, Updates: []*model.Update{updateOf(r, 3, "d"), updateOf(r, 4, "e")}})
	for _, m := range []*message.Message{first, second} {
		m.Kind, m.CatchUp = message.Push, true
		for i := range m.Batches {
			for _, u := range m.Batches[i].Updates {
				w.recordUpdate(u)
			}
		}
	}
	plain, prepared := w.nodes[0], w.nodes[1]
	intake, decoder := prepared.e.Intake(), w.codec.Decoder()
	for i, m := range []*message.Message{first, second} {
		inject(t, w, plain, syn(m.Exchange))
		inject(t, w, plain, m)
		encoded := w.codec.Encode(m)
		got, err := decoder.Decode(encoded)
		if err != nil {
			t.Fatal(err)
		}
		intake.Own(got)
		clear(encoded)
		if i == 1 {
			other := *got.Batches[0].Updates[1]
			other.Key = []byte("e")
			got.Batches[0].Updates[1] = &other
		}
		inject(t, w, prepared, syn(m.Exchange))
		inject(t, w, prepared, got)
	}
	if _, err := decoder.Decode(w.codec.Encode(fin(3))); err != nil { // makes the decoder reuse its memory
		t.Fatal(err)
	}
	prepared.e.Scrub()
	a, b := plain.e.Spaces()[0], prepared.e.Spaces()[0]
	if s := prepared.e.Stats(); s.Damaged != 0 || s.UpdatesApplied != 6 {
		t.Errorf("%d damaged of %d updates, want 0 of 6", s.Damaged, s.UpdatesApplied)
	}
	if a != b || a.Updates != 6 || a.Tombstones != 1 {
		t.Errorf("space with an Intake = %+v, want %+v with 6 updates and 1 tombstone", b, a)
	}
}
