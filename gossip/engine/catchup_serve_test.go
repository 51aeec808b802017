package engine

import (
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// On a congested line, the first PULL of a catch-up arrives after its exchange has timed out. It is still served.
func TestLatePullAcceptsOffer(t *testing.T) {
	n := newResyncFixture(t, Config{})
	if _, err := n.Write(n.now, "s", []model.Draft{{Key: []byte("k"), Value: make([]byte, maxUnpaced)}}); err != nil {
		t.Fatal(err)
	}
	answer := func(m *Message) *Message {
		t.Helper()
		m.From = n.other
		m.To = n.Self().Epoch
		m.Exchange = uint64(n.cfg.newestFormat()) << formatShift
		m.Credit = 1 << 20
		m.MaxUpdate = 1 << 20
		out, err := n.Step(n.now, m)
		if err != nil || len(out.Send) != 1 {
			t.Fatalf("Step(%v) sends %d messages, and returns %v; want one message", m.Kind, len(out.Send), err)
		}
		return out.Send[0].Message
	}
	syn := &Message{Kind: Syn, Digest: Digest{Full: true, Entries: n.digest(5)}}
	syn.SetTakesOffers(true)
	if ack := answer(syn); !ack.IsOffer() {
		t.Fatal("the ACK is not an offer")
	}

	n.now = n.now.Add(2 * n.cfg.Timeout)
	n.Tick(n.now)
	pull := &Message{Kind: Pull, Digest: Digest{Entries: []DigestEntry{{Entry: clock.Entry{Replica: n.Self()}}}}}
	pull.SetPacedPull(true)
	if push := answer(pull); len(push.Batches) == 0 {
		t.Error("the PUSH has no updates")
	}
}
