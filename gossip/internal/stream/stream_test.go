package stream

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"math/rand"
	"net"
	"testing"
	"testing/quick"
)

func TestValidate(t *testing.T) {
	good := Config{Name: "a", Dial: func(context.Context, string) (net.Conn, error) { return nil, io.EOF }, Deliver: func([]byte) {}}
	if err := good.Validate(); err != nil {
		t.Error(err)
	}
	for field, set := range map[string]func(*Config){
		"Name": func(c *Config) { c.Name = "" }, "Cluster": func(c *Config) { c.Cluster = string(make([]byte, 256)) },
		"Key": func(c *Config) { c.Key = make([]byte, 15) }, "Dial": func(c *Config) { c.Dial = nil }, "Deliver": func(c *Config) { c.Deliver = nil },
		"MaxMessage": func(c *Config) { c.MaxMessage = 1 << 30 }, "SendQueue": func(c *Config) { c.SendQueue = -1 }, "Timeout": func(c *Config) { c.Timeout = -1 }, "CompressAbove": func(c *Config) { c.CompressAbove = -1 },
	} {
		cfg := good
		set(&cfg)
		if _, err := New(cfg); err == nil || !bytes.Contains([]byte(err.Error()), []byte(field)) {
			t.Errorf("bad %s: %v, want an error that names it", field, err)
		}
	}
}

func TestHello(t *testing.T) {
	check := func(cluster, from, to string, i instance, n nonce) bool {
		h := hello{cluster[:min(len(cluster), maxCluster)], "x" + from[:min(len(from), maxName-1)], to[:min(len(to), maxName)], i, n, false}
		b := h.encode()
		got, ok := decodeHello(b)
		if !ok || got != h || len(b) > maxHello {
			return false
		}
		for cut := range b { // truncated and extended hellos are invalid
			if _, ok := decodeHello(b[:cut]); ok {
				return false
			}
		}
		_, ok = decodeHello(append(b, 0))
		return !ok
	}
	if err := quick.Check(check, &quick.Config{Rand: rand.New(rand.NewSource(1))}); err != nil {
		t.Error(err)
	}
}

// An old release needs these marks in the nonce to form a link, and so to learn why it is refused.
func TestNonceMarks(t *testing.T) {
	const offset = 13
	for want, cfg := range map[string]*Config{
		"\x00hd1\x00tls 1k\x00beats 1": {},
		"\x00hd1\x00tls 1c\x00beats 1": {TLS: new(tls.Config)},
	} {
		n := newNonce(cfg)
		if got := string(n[offset:]); got != want {
			t.Errorf("the nonce ends with %q, want %q", got, want)
		}
		if got := n.hasCertificate(); got != (cfg.TLS != nil) {
			t.Errorf("hasCertificate = %t for the marks %q", got, want)
		}
		if other := newNonce(cfg); other == n {
			t.Errorf("two nonces are both %x", n)
		}
	}
}

// Live messages grow with the load, so buffers of every size must be reused, even for a slightly longer message.
func TestBuffersOfAllSizesAreReused(t *testing.T) {
	for n := 1000; n < maxPrealloc; n *= 2 {
		var s bufferPool
		reused := false
		for range 100 { // a sync.Pool may drop any item
			b := s.get(n)
			s.put(b)
			reused = reused || &s.get(n + 1)[0] == &b[0]
		}
		if !reused {
			t.Errorf("a buffer of %d bytes was never reused", n)
		}
	}
}

// A buffer has the requested size, whether or not it is reused. A subslice of a buffer is not
// pooled.
func TestBufferPool(t *testing.T) {
	var s bufferPool
	for _, n := range []int{0, 1, smallBytes, smallBytes + 1, 8*smallBytes - 1, 8 * smallBytes, maxPrealloc, 2 * maxPrealloc} {
		b := s.get(n)
		for range 2 {
			if len(b) != n {
				t.Fatalf("get(%d) returned %d bytes", n, len(b))
			}
			s.put(b)
			b = s.get(n)
		}
	}
	if b := (*bufferPool)(nil).get(5); len(b) != 5 {
		t.Errorf("get(5) on a nil pool returned %d bytes", len(b))
	}
	small := s.get(10)
	small[0] = 1
	if s.put(small[1:]); s.get(smallBytes)[0] == 1 {
		t.Error("a subslice of a buffer was pooled")
	}
}
