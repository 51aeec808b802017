package engine_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/engine"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// synPart returns part i of a SYN from "peer" whose digest has the given number of parts.
func synPart(exchange uint64, i, of int, entries ...message.DigestEntry) *message.Message {
	m := syn(exchange, entries...)
	m.Digest.Part, m.Digest.Parts = uint16(i), uint16(of)
	return m
}

// The parts of a digest may arrive in any order and more than once. The digest is answered when all
// parts have arrived, and only if they belong to the same vector.
func TestDigestAssembly(t *testing.T) {
	t.Parallel()
	a, b := clock.Replica{Node: "a", Epoch: 1}, clock.Replica{Node: "b", Epoch: 1}
	other := synPart(7, 1, 3, entry(b, 2))
	other.Digest.Base++
	for name, tt := range map[string]struct {
		parts []*message.Message
		want  int // index of the part that is answered, or len(parts) if none is
	}{
		"in order":             {[]*message.Message{synPart(7, 0, 3, entry(a, 1)), synPart(7, 1, 3, entry(b, 2)), synPart(7, 2, 3)}, 2},
		"backwards":            {[]*message.Message{synPart(7, 2, 3), synPart(7, 1, 3, entry(b, 2)), synPart(7, 0, 3, entry(a, 1))}, 2},
		"twice each":           {[]*message.Message{synPart(7, 0, 2, entry(a, 1)), synPart(7, 0, 2, entry(a, 1)), synPart(7, 1, 2), synPart(7, 1, 2)}, 2},
		"of another snapshot":  {[]*message.Message{synPart(7, 0, 3, entry(a, 1)), other, synPart(7, 2, 3)}, 3},
		"of another number":    {[]*message.Message{synPart(7, 0, 3, entry(a, 1)), synPart(7, 1, 2)}, 2},
		"of another exchange":  {[]*message.Message{synPart(7, 0, 2, entry(a, 1)), synPart(8, 1, 2)}, 2},
		"not in replica order": {[]*message.Message{synPart(7, 0, 3, entry(b, 1)), synPart(7, 1, 3, entry(a, 2)), synPart(7, 2, 3)}, 3},
	} {
		w := newWorld(t, 1, 1, engine.Config{})
		n := w.nodes[0]
		answered := len(tt.parts)
		for i, m := range tt.parts {
			out := inject(t, w, n, m)
			if len(out.Send) == 0 {
				continue
			}
			if len(out.Send) != 1 || out.Send[0].Message.Kind != message.Ack || answered < i {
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
func TestIncompleteDigestTimesOut(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	n.e.SetPeer(w.now, "peer", engine.PeerAlive) // otherwise the whole peer is forgotten
	inject(t, w, n, synPart(7, 0, 2, entry(writer, 1)))
	w.now = w.now.Add(5 * time.Second)
	n.e.Tick(w.now)
	if out := inject(t, w, n, synPart(7, 1, 2)); len(out.Send) != 0 {
		t.Errorf("a part that arrived after the timeout was answered with %+v, want no answer", out.Send)
	}
	if out := inject(t, w, n, synPart(7, 0, 2, entry(writer, 1))); len(out.Send) != 1 {
		t.Errorf("got %d answers to a complete digest, want 1", len(out.Send))
	}
}

// A Tick between the parts of a digest does not discard them.
func TestTickBetweenParts(t *testing.T) {
	t.Parallel()
	w := newWorld(t, 1, 1, engine.Config{})
	n := w.nodes[0]
	n.e.SetPeer(w.now, "other", engine.PeerFailed)
	if out := inject(t, w, n, synPart(7, 0, 2, entry(writer, 1))); len(out.Send) != 0 {
		t.Fatalf("an incomplete digest was answered with %+v, want no answer", out.Send)
	}
	w.now = n.e.Next()
	n.e.Tick(w.now)
	w.now = w.now.Add(time.Millisecond)
	if out := inject(t, w, n, synPart(7, 1, 2)); len(out.Send) != 1 || out.Send[0].Message.Kind != message.Ack {
		t.Errorf("the whole digest was answered by %+v, want an ACK", out.Send)
	}
}

// A digest in parts has at most MaxReplicas entries and as many exceptions, which also limits the
// number of parts. A node keeps only the newest incomplete SYN and the newest incomplete ACK of
// each peer, and one does not disturb the other.
func TestDigestAssemblyIsBounded(t *testing.T) {
	t.Parallel()
	const limit = 10
	w := newWorld(t, 1, 1, engine.Config{MaxReplicas: limit})
	n := w.nodes[0]
	part := func(exchange uint64, i, of, entries int) *message.Message {
		m := syn(exchange)
		for k := range entries {
			m.Digest.Entries = append(m.Digest.Entries, entry(clock.Replica{Node: fmt.Sprintf("r%02d-%d", i, k)}, 1))
		}
		m.Digest.Part, m.Digest.Parts = uint16(i), uint16(of)
		return m
	}
	if _, err := n.e.Step(w.now, part(1, 0, 2*limit+2, 1)); !errors.Is(err, engine.ErrMessage) {
		t.Errorf("%d parts: got %v, want ErrMessage", 2*limit+2, err)
	}
	for i := range 3 {
		if out := inject(t, w, n, part(2, i, 3, 4)); len(out.Send) != 0 {
			t.Errorf("a digest of 12 entries was answered with %+v, want no answer", out.Send)
		}
	}
	inject(t, w, n, part(3, 0, 2, 1))
	inject(t, w, n, part(4, 0, 2, 1)) // the peer has abandoned exchange 3
	if out := inject(t, w, n, part(3, 1, 2, 0)); len(out.Send) != 0 {
		t.Errorf("parts of two digests were answered with %+v, want no answer", out.Send)
	}
	answer := part(9, 0, 2, 1)
	answer.Kind = message.Ack
	inject(t, w, n, answer)
	if out := inject(t, w, n, part(4, 1, 2, 0)); len(out.Send) != 1 {
		t.Errorf("got %d answers to a complete digest, want 1", len(out.Send))
	}
}
