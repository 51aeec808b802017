package transporttest

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// testLinks checks the transport only if it is a transport.Linker.
func testLinks(t *testing.T, s *suite) {
	n := s.start(t, "a", "b")
	a, ok := n["a"].(transport.Linker)
	if !ok {
		return
	}
	a.Link([]string{"b"})
	life := awaitLink(t, a, "b")
	awaitLink(t, n["b"].(transport.Linker), "a")

	const messages = 150
	for i := range messages {
		if err := a.Send("b", transport.Stream, binary.BigEndian.AppendUint32(nil, uint32(i))); err != nil {
			t.Fatal(err)
		}
	}
	for want := range uint32(messages) {
		if got := binary.BigEndian.Uint32(receive(t, n["b"]).Bytes); got != want {
			t.Fatalf("received message %d, want %d", got, want)
		}
	}
	for _, l := range a.Links(nil) {
		if l.Peer == "b" && l.Life != life {
			t.Errorf("the link to b has Life %d, want it unchanged at %d", l.Life, life)
		}
	}

	_ = n["b"].Close(canceled())
	awaitLinks(t, a, "no link to b", func(links []transport.Link) bool { return len(links) == 0 })
	b := s.open(t, "b").(transport.Linker)
	if again := awaitLink(t, a, "b"); again == life {
		t.Errorf("the link to the restarted b still has Life %d, want a new value", life)
	}
	awaitLink(t, b, "a")
	a.Link(nil)
	deliver(t, a, b, "b", transport.Stream, []byte("without a requested link"))
}

// awaitLink waits, without polling, until there is a link to a peer, and returns its Life.
func awaitLink(t *testing.T, tr transport.Linker, peer string) (life uint64) {
	t.Helper()
	awaitLinks(t, tr, "a link to "+peer, func(links []transport.Link) bool {
		for _, l := range links {
			if l.Peer == peer {
				life = l.Life
			}
		}
		return life > 0
	})
	return life
}

func awaitLinks(t *testing.T, tr transport.Linker, what string, ok func([]transport.Link) bool) {
	t.Helper()
	for deadline := time.After(testutil.Timeout); ; {
		links := tr.Links(nil)
		if ok(links) {
			return
		}
		select {
		case <-tr.Changed():
		case <-deadline:
			t.Fatalf("timed out waiting for %s; links are %+v", what, links)
		}
	}
}
