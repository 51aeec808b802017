package stream

import (
	"bytes"
	"context"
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

// A frame can be decrypted only once, in order, in its own direction, and with its own length.
func TestFrameCipher(t *testing.T) {
	key := []byte("0123456789abcdef")
	dialer, acceptor := newNonce(&Config{}), newNonce(&Config{})
	newCipher := func(key []byte, dialer, acceptor nonce, direction string) *frameCipher {
		s, err := newFrameCipher(key, dialer, acceptor, direction)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	head := []byte{0, 0, 0, 19}
	out := newCipher(key, dialer, acceptor, fromDialer)
	first, second := out.seal(nil, head, []byte("abc")), out.seal(nil, head, []byte("abc"))
	if bytes.Equal(first, second) {
		t.Error("two equal messages have the same ciphertext")
	}
	for _, tt := range []struct {
		name   string
		opens  *frameCipher
		frames [][]byte
		head   []byte
		want   []bool
	}{
		{"in order", newCipher(key, dialer, acceptor, fromDialer), [][]byte{first, second}, head, []bool{true, true}},
		{"the second first", newCipher(key, dialer, acceptor, fromDialer), [][]byte{second}, head, []bool{false}},
		{"twice", newCipher(key, dialer, acceptor, fromDialer), [][]byte{first, first}, head, []bool{true, false}},
		{"another length", newCipher(key, dialer, acceptor, fromDialer), [][]byte{first}, []byte{0, 0, 0, 20}, []bool{false}},
		{"sent back", newCipher(key, dialer, acceptor, fromAcceptor), [][]byte{first}, head, []bool{false}},
		{"another connection", newCipher(key, dialer, newNonce(&Config{}), fromDialer), [][]byte{first}, head, []bool{false}},
		{"another key", newCipher([]byte("0123456789abcdeg"), dialer, acceptor, fromDialer), [][]byte{first}, head, []bool{false}},
	} {
		for i, f := range tt.frames {
			msg, err := tt.opens.open(tt.head, bytes.Clone(f))
			if ok := err == nil; ok != tt.want[i] || ok && string(msg) != "abc" {
				t.Errorf("%s: frame %d is %q, %v; opened %v, want %v", tt.name, i, msg, err, ok, tt.want[i])
			}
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
