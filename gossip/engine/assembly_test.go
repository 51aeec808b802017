package engine_test

import (
	"slices"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
)

// synPart returns part i of a SYN from "peer" whose digest has the given number of parts.
func part(exchange uint64, i, of int, entries ...engine.DigestEntry) *engine.Message {
	m := syn(exchange, entries...)
	m.Digest.Part, m.Digest.Parts = uint16(i), uint16(of)
	return m
}

// The parts of a digest may arrive in any order and more than once. The digest is answered when all
// parts have arrived, and only if they belong to the same vector.
func TestAssembly(t *testing.T) {
	t.Parallel()
	a, b := clock.Replica{Node: "a", Epoch: 1}, clock.Replica{Node: "b", Epoch: 1}
	other := part(7, 1, 3, known(b, 2))
	other.Digest.Base++
	for name, tt := range map[string]struct {
		parts []*engine.Message
		want  int // index of the part that is answered, or len(parts) if none is
	}{
		"in order":             {[]*engine.Message{part(7, 0, 3, known(a, 1)), part(7, 1, 3, known(b, 2)), part(7, 2, 3)}, 2},
		"backwards":            {[]*engine.Message{part(7, 2, 3), part(7, 1, 3, known(b, 2)), part(7, 0, 3, known(a, 1))}, 2},
		"twice each":           {[]*engine.Message{part(7, 0, 2, known(a, 1)), part(7, 0, 2, known(a, 1)), part(7, 1, 2), part(7, 1, 2)}, 2},
		"of another snapshot":  {[]*engine.Message{part(7, 0, 3, known(a, 1)), other, part(7, 2, 3)}, 3},
		"of another number":    {[]*engine.Message{part(7, 0, 3, known(a, 1)), part(7, 1, 2)}, 2},
		"of another exchange":  {[]*engine.Message{part(7, 0, 2, known(a, 1)), part(8, 1, 2)}, 2},
		"not in replica order": {[]*engine.Message{part(7, 0, 3, known(b, 1)), part(7, 1, 3, known(a, 2)), part(7, 2, 3)}, 3},
	} {
		w := newWorld(t, 1, 1, engine.Config{})
		n := w.nodes[0]
		answered := len(tt.parts)
		for i, m := range tt.parts {
			out := give(t, w, n, m)
			if len(out.Send) == 0 {
				continue
			}
			if len(out.Send) != 1 || out.Send[0].Message.Kind != engine.Ack || answered < i {
				t.Errorf("%s: message %d was answered with %+v, want one ACK in all", name, i, out.Send)
			}
			answered = i
		}
		if answered != tt.want {
			t.Errorf("%s: answered message %d of %d, want %d", name, answered, len(tt.parts), tt.want)
		}
	}
}

// An incomplete digest is discarded after Timeout. A part that arrives later starts a new one.
func TestHalfADigestTimesOut(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	n.e.SetPeer(w.now, "peer", engine.PeerAlive) // otherwise the whole peer is forgotten
	give(t, w, n, part(7, 0, 2, known(writer, 1)))
	w.now = w.now.Add(5 * time.Second)
	n.e.Tick(w.now)
	if out := give(t, w, n, part(7, 1, 2)); len(out.Send) != 0 {
		t.Errorf("a part that arrived after the timeout was answered with %+v, want no answer", out.Send)
	}
	if out := give(t, w, n, part(7, 0, 2, known(writer, 1))); len(out.Send) != 1 {
		t.Errorf("got %d answers to a complete digest, want 1", len(out.Send))
	}
}

// If a dirty node's unsent exceptions leave no room for updates, it sends only the updates before
// its first hole. If its digest leaves no room, it sends none (R4).
func TestExceptionsBeforeUpdates(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, tiny)
	n := w.nodes[0]
	self := n.e.Self()
	w.mustWrite(n, "s", "j", "before the hole")
	w.mustWrite(n, "s", "k", "overwritten")
	w.mustWrite(n, "s", "k", "behind the hole")
	asked := syn(7)
	asked.Credit = 0
	give(t, w, n, asked)
	lost, found := clock.Replica{Node: "a", Epoch: 1}, clock.Replica{Node: "b", Epoch: 1}
	many := replicas(100)
	digest := []engine.DigestEntry{known(lost, 2)}
	for _, r := range many {
		digest = append(digest, known(r, 9))
	}
	for _, m := range []*engine.Message{syn(1, digest...), fin(1, batch(lost, updateOf(lost, 2, "i"))), message(engine.Push, 2, batch(found, updateOf(found, 1, "h")))} {
		m.From.Node = "dead"
		give(t, w, n, m)
	}
	if n.e.Clean() {
		t.Fatal("the node is clean after an open hole, want dirty")
	}
	pull := func() *engine.Message {
		m := message(engine.Pull, 7)
		m.Digest.Entries = []engine.DigestEntry{known(lost, 0), known(found, 0), known(self, 0)}
		out := give(t, w, n, m)
		if len(out.Send) != 1 || out.Send[0].Message.Kind != engine.Push {
			t.Fatalf("PULL was answered with %+v, want one PUSH", out.Send)
		}
		push := out.Send[0].Message
		if size := len(w.codec.Encode(push)); size > n.cfg.MaxStream {
			t.Errorf("PUSH has %d bytes, want at most %d (I11)", size, n.cfg.MaxStream)
		}
		return push
	}
	push := pull()
	if len(push.Exceptions) != 0 || len(push.Batches) != 2 {
		t.Fatalf("PUSH has %d exceptions and batches %+v, want no exceptions and 2 batches", len(push.Exceptions), push.Batches)
	}
	for _, b := range push.Batches {
		if b.From != 0 || b.Through != 1 || len(b.Updates) != 1 || b.Closed || b.Replica == lost {
			t.Errorf("got batch %+v, want only the update before the first hole", b)
		}
	}
	for i, r := range many { // change many entries of the vector as well
		give(t, w, n, message(engine.Push, 3, batch(r, updateOf(r, 1, string(rune('A'+i))))))
	}
	if push := pull(); len(push.Batches) != 0 {
		t.Errorf("PUSH has batches %+v, want none, because the digest fills it", push.Batches)
	}
}

// Exceptions that fill whole messages are sent with the digest. The rest of the exchange carries
// only the exceptions that have changed since (R4).
func TestExceptionsAreToldOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, tiny)
	n := w.nodes[0]
	w.mustWrite(n, "s", "k", "v")
	all := replicas(60)
	soil := func(exchange uint64, hole clock.Replica, lost []clock.Replica, version clock.Version) {
		digest := []engine.DigestEntry{known(hole, 2)}
		for _, r := range lost {
			digest = append(digest, known(r, version))
		}
		for _, m := range []*engine.Message{syn(exchange, digest...), fin(exchange, batch(hole, updateOf(hole, 2, hole.Node)))} {
			m.From.Node = "dead"
			give(t, w, n, m)
		}
	}
	soil(1, clock.Replica{Node: "a", Epoch: 1}, all[:50], 9)
	asked := syn(7)
	asked.Credit = 0
	sent := map[clock.Replica]clock.Version{}
	for _, env := range give(t, w, n, asked).Send {
		for _, x := range env.Message.Exceptions {
			sent[x.Replica] = x.Version
		}
	}
	if len(sent) != 50 || sent[all[0]] != 9 {
		t.Errorf("ACK has %d exceptions, the first at version %d; want 50 and 9", len(sent), sent[all[0]])
	}
	soil(2, clock.Replica{Node: "b", Epoch: 1}, []clock.Replica{all[0], all[1], all[55]}, 10)
	pull := message(engine.Pull, 7)
	pull.Digest.Entries = []engine.DigestEntry{known(n.e.Self(), 0)}
	push := give(t, w, n, pull).Send[0].Message
	want := []clock.Entry{{Replica: all[0], Version: 10}, {Replica: all[1], Version: 10}, {Replica: all[55], Version: 10}}
	if !slices.Equal(push.Exceptions, want) || len(push.Batches) != 1 {
		t.Errorf("PUSH has batches %+v and exceptions %v, want one batch and %v", push.Batches, push.Exceptions, want)
	}
}
