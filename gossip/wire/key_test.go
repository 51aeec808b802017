package wire

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/clock"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/message"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// withKeys returns a PUSH with one update for each key.
func withKeys(keys ...[]byte) *message.Message {
	b := message.Batch{Through: clock.Version(len(keys))}
	for i, key := range keys {
		b.Updates = append(b.Updates, &model.Update{Version: clock.Version(i + 1), Key: key})
	}
	return &message.Message{Kind: message.Push, Batches: []message.Batch{b}}
}

func TestKeysOmitPrefixes(t *testing.T) {
	t.Parallel()
	c := New("test")
	key := func(common, size int) []byte {
		return []byte(strings.Repeat("a", common) + strings.Repeat("b", size-common))
	}
	const reference = 2 // the array header and the length of the prefix
	for _, tt := range []struct {
		name          string
		first, second []byte
		saved         int
	}{
		{"equal", key(200, 200), key(200, 200), 200 - reference},
		{"longer", key(40, 40), key(200, 200), 40 - reference},
		{"shorter", key(200, 200), key(40, 40), 40 - reference},
		{"less than a block", key(200, 200), key(7, 200), 0},
		{"one block", key(200, 200), key(8, 200), 8 - reference},
		{"almost two blocks", key(200, 200), key(15, 200), 8 - reference},
		{"short keys", key(31, 31), key(31, 31), 0},
	} {
		m := withKeys(tt.first, tt.second)
		b := c.Encode(m)
		unrelated := bytes.Repeat([]byte("c"), len(tt.second))
		if saved := c.Size(withKeys(tt.first, unrelated)) - len(b); saved != tt.saved {
			t.Errorf("%s: saved %d bytes, want %d", tt.name, saved, tt.saved)
		}
		if got, err := c.Decode(b); err != nil || !reflect.DeepEqual(got, m) {
			t.Errorf("%s: decoded %+v, %v, want %+v", tt.name, got, err, m)
		}
	}
}

// The encoder repeats parts of a key when omitting them would let the message expand too much.
func TestKeyGrowthIsLimited(t *testing.T) {
	t.Parallel()
	const n, size = 100, 10_000
	c := New("test")
	keys := make([][]byte, n)
	for i := range keys {
		keys[i] = make([]byte, size)
	}
	m := withKeys(keys...)
	b := c.Encode(m)
	if growth := n * size / len(b); growth < keyGrowth-1 || growth > keyGrowth+1 {
		t.Errorf("%d bytes of keys take %d bytes, want about 1/%d", n*size, len(b), keyGrowth)
	}
	if got, err := c.Decode(b); err != nil || !reflect.DeepEqual(got, m) {
		t.Errorf("the keys did not survive a round trip: %v", err)
	}
}

func TestInvalidPrefixes(t *testing.T) {
	t.Parallel()
	const size = 100 * keyBlock
	c := New("test")
	// repeat returns a message whose first key is followed by n keys that omit the given number of blocks.
	repeat := func(n int, blocks uint64) []byte {
		b := c.Encode(&message.Message{Kind: message.Push})
		w := writer{b: b[:len(b)-1]} // without the empty array of batches
		all := w.begin(1)
		l := w.batchHeader(&message.Batch{Through: clock.Version(n + 1)}, n+1)
		w.update(&model.Update{Version: 1, Key: make([]byte, size)})
		for range n {
			w.uint(0)
			key := w.begin(2)
			w.uint(blocks)
			w.bin(nil)
			w.end(key)
			w.bin(nil)
		}
		w.end(l)
		w.end(all)
		return w.b
	}
	if _, err := c.Decode(repeat(keyGrowth, size/keyBlock)); err != nil {
		t.Fatalf("Decode rejects valid prefixes: %v", err)
	}
	for name, b := range map[string][]byte{
		"longer than the key": repeat(1, size/keyBlock+1),
		"overflow":            repeat(1, 1<<61),
		"too much growth":     repeat(2*keyGrowth, size/keyBlock),
	} {
		if _, err := c.Decode(b); !errors.Is(err, ErrMalformed) || !strings.Contains(err.Error(), "key") {
			t.Errorf("%s: Decode = %v, want ErrMalformed for a key", name, err)
		}
	}
}

// The engine keeps a part of a digest, so later messages must not overwrite its expanded keys.
func TestDecoderKeepsKeysOfDigestPart(t *testing.T) {
	t.Parallel()
	c := New("test")
	d := c.Decoder()
	kept, other := bytes.Repeat([]byte("k"), 64), bytes.Repeat([]byte("o"), 64)
	part := withKeys(kept, kept)
	part.Kind, part.Digest = message.Ack, message.Digest{Full: true, Part: 1, Parts: 2}
	got, err := d.Decode(c.Encode(part))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d.Decode(c.Encode(withKeys(other, other))); err != nil {
		t.Fatal(err)
	}
	if key := got.Batches[0].Updates[1].Key; !bytes.Equal(key, kept) {
		t.Errorf("after the next Decode, the key is %q, want %q", key, kept)
	}
}
