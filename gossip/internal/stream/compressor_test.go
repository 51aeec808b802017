package stream

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/internal/testutil"
)

// noise returns n incompressible bytes.
func noise(n int) []byte {
	b := make([]byte, n)
	rng := rand.New(rand.NewPCG(1, 2))
	for i := range b {
		b[i] = byte(rng.Uint32())
	}
	return b
}

func TestCompressor(t *testing.T) {
	c, err := newCompressor(1000)
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name string
		msg  []byte
		want bool
	}{
		{"empty", nil, false},
		{"small", make([]byte, 1000), false},
		{"large", bytes.Repeat([]byte("key and value "), 10_000), true},
		{"noise", noise(10_000), false},
	} {
		before := []byte("before")
		b, ok := c.compress(before, tt.msg)
		if ok != tt.want {
			t.Errorf("%s: compressed %v, want %v", tt.name, ok, tt.want)
		}
		if !ok {
			continue
		}
		if !bytes.HasPrefix(b, before) || len(b) > len(tt.msg)/10 {
			t.Errorf("%s: got %d bytes from %d with prefix %q, want a tenth and the original prefix", tt.name, len(b), len(tt.msg), b[:len(before)])
		}
		got, err := new(compressor).expand(b[len(before):], len(tt.msg), nil)
		if err != nil || !bytes.Equal(got, tt.msg) {
			t.Errorf("%s: expand = %d bytes, %v; want the original", tt.name, len(got), err)
		}
		if _, err := new(compressor).expand(b[len(before):], len(tt.msg)-1, nil); err == nil {
			t.Errorf("%s: expand beyond the limit succeeded", tt.name)
		}
	}
	if b, ok := new(compressor).compress(nil, make([]byte, 1<<20)); ok || len(b) > 0 {
		t.Error("the zero value compresses")
	}
}

// Oversized and invalid input is rejected, and never allocates much more than the limit.
func TestExpandHostile(t *testing.T) {
	t.Parallel()
	testutil.Subprocess(t, expandHostile)
}

func expandHostile(t *testing.T) {
	const limit = 1 << 16
	writer, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	defer writer.Close()
	sized := func(size uint32, b ...[]byte) []byte {
		return append(binary.BigEndian.AppendUint32(nil, size), bytes.Join(b, nil)...)
	}
	zeros := func(n int) []byte { return writer.EncodeAll(make([]byte, n), nil) }
	bomb := zeros(16 << 20)
	var stream bytes.Buffer // a zstd stream without a content size
	w, err := zstd.NewWriter(&stream)
	if err != nil {
		t.Fatal(err)
	}
	for range 16 {
		_, _ = w.Write(make([]byte, 1<<20))
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	c := new(compressor)
	if _, err := c.expand(sized(100, zeros(100)), limit, nil); err != nil { // also creates the decoder
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name string
		body []byte
	}{
		{"empty", nil},
		{"no size", []byte{0, 0, 1}},
		{"only a size", sized(100)},
		{"no zstd", sized(100, []byte("no zstd"))},
		{"too large", sized(16<<20, bomb)},
		{"the largest size", sized(1<<32-1, bomb)},
		{"too large with a small size", sized(100, bomb)},
		{"too large, as a stream", sized(limit, stream.Bytes())},
		{"many in a row", sized(100, zeros(60), zeros(60))},
		{"many large ones in a row", sized(limit, bytes.Repeat(zeros(limit), 1000))},
		{"shorter than its size", sized(100, zeros(99))},
		{"truncated", sized(limit, zeros(limit)[:10])},
		{"trailing data", sized(100, zeros(100), []byte("more"))},
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		b, err := c.expand(tt.body, limit, nil)
		runtime.ReadMemStats(&after)
		if !errors.Is(err, errMalformed) {
			t.Errorf("%s: expand = %d bytes, %v; want errMalformed", tt.name, len(b), err)
		}
		if used := after.TotalAlloc - before.TotalAlloc; used > limit+1<<20 {
			t.Errorf("%s: allocated %d bytes, want at most 1 MiB over the limit", tt.name, used)
		}
	}
}

// Compressed frames are not allowed during the handshake.
func TestCompressedHello(t *testing.T) {
	c := newIsolatedLinks(t, nil).newHandshake(newScriptedConn([]byte{0x80, 0, 0, 1, 7}), false).conn
	if msg, err := c.readFrame(100); !errors.Is(err, errMalformed) {
		t.Errorf("readFrame = %q, %v; want errMalformed", msg, err)
	}
}

// FuzzExpand checks that a decompressed message is within the limit and has the declared size.
func FuzzExpand(f *testing.F) {
	c, err := newCompressor(1)
	if err != nil {
		f.Fatal(err)
	}
	for _, n := range []int{2, 100, 5000} {
		b, _ := c.compress(nil, make([]byte, n))
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		const limit = 1000
		switch msg, err := c.expand(b, limit, nil); {
		case err != nil:
		case len(msg) > limit || uint32(len(msg)) != binary.BigEndian.Uint32(b):
			t.Errorf("expand(%x) returned %d bytes, want the declared size within the limit", b, len(msg))
		}
	})
}
