package inbox

import (
	"encoding/binary"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/transport"
)

// Packets come out in order, through Next or Receive, and the inbox respects its limits.
func TestInbox(t *testing.T) {
	for _, tt := range []struct {
		name  string
		sizes []int
	}{{"small", []int{8}}, {"large", []int{20_000}}, {"mixed", []int{8, 300, 9, 70_000, 10}}} {
		t.Run(tt.name, func(t *testing.T) {
			direct := New(256, 1<<20)
			testInbox(t, direct, 0, tt.sizes, direct.Next)
			channeled := New(256, 1<<20)
			out := channeled.Receive()
			testInbox(t, channeled, 1, tt.sizes, func() (transport.Packet, bool) { p, ok := <-out; return p, ok })
		})
	}
}

// testInbox repeatedly fills and drains an inbox. Up to inTransit packets may be held outside of
// it.
func testInbox(t *testing.T, b *Inbox, inTransit int, sizes []int, next func() (transport.Packet, bool)) {
	t.Helper()
	size := func(i int) int { return sizes[i%len(sizes)] + i%2 }
	in, out, queued := 0, 0, 0
	for round := range 6 {
		full := false
		for ; b.TryPut(numbered(in, size(in))) == nil; in++ {
			queued += size(in)
			full = full || in-out >= len(b.ring)/2 || queued > b.maxBytes/2
		}
		if n := in - out; !full || n > len(b.ring)+inTransit || queued > b.maxBytes+inTransit*size(out) {
			t.Fatalf("queued %d packets with %d bytes, want at most %d with %d, plus %d in transit", n, queued, len(b.ring), b.maxBytes, inTransit)
		}
		for n := (in - out) * (round + 1) / 6; n > 0; n-- { // the last round drains it
			p, ok := next()
			if got := binary.BigEndian.Uint64(p.Bytes); !ok || got != uint64(out) || len(p.Bytes) != size(out) {
				t.Fatalf("got packet %d with %d bytes, want packet %d with %d", got, len(p.Bytes), out, size(out))
			}
			queued -= size(out)
			out++
		}
	}
	result := make(chan bool)
	go func() { _, ok := next(); result <- ok }()
	b.Close()
	if <-result {
		t.Error("a closed, empty inbox returned a packet")
	}
	if b.TryPut(numbered(0, 8)) == nil || b.Put(numbered(0, 8)) {
		t.Error("a closed inbox accepted a packet")
	}
}

func numbered(i, size int) transport.Packet {
	return transport.Packet{Bytes: binary.BigEndian.AppendUint64(make([]byte, 0, size), uint64(i))[:size]}
}
