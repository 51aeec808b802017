package wire

import (
	"bytes"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
)

// A header ends where the first key begins, so it holds no keys or values.
func TestHeaderEndsAtFirstKey(t *testing.T) {
	t.Parallel()
	c := New("a cluster whose name has more than 31 bytes")
	key := []byte("the first key")
	rapid.Check(t, func(t *rapid.T) {
		m := gen{t: t}.anyMessage()
		m.Digest.Sketch, m.Hashes, m.Types, m.Reports = nil, nil, nil, nil // only exchanges have these, which are of type bin too
		first := slices.IndexFunc(m.Batches, func(b message.Batch) bool { return len(b.Updates) > 0 })
		if first >= 0 {
			m.Batches[first].Updates[0].Key = key
		}
		b := c.Encode(m)
		wantKind, want := uint8(m.Kind), len(b)
		switch {
		case m.Kind != message.Live && m.Kind != message.Receipt:
			wantKind, want = 0, 0
		case first >= 0:
			want = bytes.Index(b, key)
		}
		if kind, size := Header(b); kind != wantKind || size != want {
			t.Fatalf("Header(%x) = %d, %d; want %d, %d", b, kind, size, wantKind, want)
		}
	})
}

// A decoder does not copy the names that the previous message had too.
func TestDecoderReusesNames(t *testing.T) {
	c := New("test")
	d := c.Decoder()
	b := c.Encode(bulk(1, 100, burst))
	decode := func() {
		if _, err := d.Decode(b); err != nil {
			t.Fatal(err)
		}
	}
	decode()
	if n := testing.AllocsPerRun(100, decode); n > 1 {
		t.Errorf("decoding one update makes %v allocations, want only one, for the batches", n)
	}
}
