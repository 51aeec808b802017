package stream_test

import (
	"flag"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport/stream"
)

var changedBytes = flag.Int("changed-bytes", 50, "TestChangedBytes changes at most this many bytes in each direction")

// With a key or certificates, changing a byte of the handshake or the first message, in either
// direction, never delivers a changed message.
func TestChangedBytes(t *testing.T) {
	t.Parallel()
	for _, mode := range modes[1:] {
		t.Run(mode.name, func(t *testing.T) {
			t.Parallel()
			virtual(t, func(t *testing.T, w *testNet) { changeBytes(t, w, mode.set) })
		})
	}
}

func changeBytes(t *testing.T, w *testNet, mode func(*stream.Config)) {
	keyed := func(c *stream.Config) { mode(c); c.Timeout = 100 * time.Millisecond }
	b := w.start("b", keyed)
	counts := func(n *node) uint64 {
		c := n.Counters()
		return c["reject_key"] + c["reject_certificate"] + c["reject_label"] + c["reject_malformed"] + c["reject_stalled"] + c["links_broken"]
	}
	// try starts a node that sends "hello" to b through a relay that applies change.
	try := func(isReply bool, change func(p []byte, from int)) (a *node, middle *relay) {
		middle = w.newRelay(b.addr)
		if change != nil {
			middle.change = func(said bool, p []byte, from int) {
				if said == isReply {
					change(p, from)
				}
			}
		}
		w.route("b", middle.addr)
		a = w.start("a", keyed)
		a.send("b", "hello")
		return a, middle
	}
	a, middle := try(false, nil)
	b.expect("hello")
	there, back := middle.recorded()
	a.Close()
	for isReply, said := range map[bool][]byte{false: there, true: back} {
		for at := 0; at < len(said); at += 1 + len(said) / *changedBytes { // certificates are long
			before := counts(b)
			a, _ := try(isReply, func(p []byte, from int) {
				if i := at - from; i >= 0 && i < len(p) {
					p[i] ^= 1
				}
			})
			testutil.Eventually(t, "the change is counted or ignored, or the connection closes", func() bool {
				open, _ := b.Open()
				return counts(a)+counts(b) > before || len(b.got) > 0 || a.Counters()["streams_out"] > 0 && open == 0
			})
			a.Close()
			testutil.Eventually(t, "b closes the connection", func() bool { n, _ := b.Open(); return n == 0 })
			a.expectNothing()
			for len(b.got) > 0 {
				if got := <-b.got; got != "hello" {
					t.Errorf("reply %v, byte %d changed: got %q, want hello or nothing", isReply, at, got)
				}
			}
		}
	}
}
