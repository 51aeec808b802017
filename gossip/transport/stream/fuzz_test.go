package stream

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/quick"
	"time"
)

// scriptedConn is a connection whose peer has sent some bytes and closed it.
type scriptedConn struct {
	net.Conn // nil; no other methods are called
	in       *bytes.Reader
}

func newScriptedConn(b []byte) *scriptedConn { return &scriptedConn{in: bytes.NewReader(b)} }

func (s *scriptedConn) Read(b []byte) (int, error)       { return s.in.Read(b) }
func (s *scriptedConn) Write(b []byte) (int, error)      { return len(b), nil }
func (s *scriptedConn) Close() error                     { return nil }
func (s *scriptedConn) SetDeadline(time.Time) error      { return nil }
func (s *scriptedConn) SetReadDeadline(time.Time) error  { return nil }
func (s *scriptedConn) SetWriteDeadline(time.Time) error { return nil }
func (s *scriptedConn) RemoteAddr() net.Addr             { return &net.TCPAddr{} }

func newIsolatedLinks(t testing.TB, key []byte) *Links {
	l, err := New(Config{
		Name: "b", Cluster: "c", Key: key, MaxMessage: 1 << 16, Deliver: func([]byte) {},
		Dial: func(context.Context, string) (net.Conn, error) { return nil, io.EOF },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(l.Close)
	return l
}

// FuzzAccept checks, with and without a key, that a handshake never panics, and never accepts a
// peer that does not echo the nonce.
func FuzzAccept(f *testing.F) {
	plain, sealed := newIsolatedLinks(f, nil), newIsolatedLinks(f, make([]byte, 16))
	preface := append([]byte{First, version, plainMode}, make([]byte, nonceBytes)...)
	f.Add([]byte{})
	f.Add(preface)
	f.Add(append(preface, 0, 0, 0, 3, 1, 'c', 0))
	f.Add(append(append([]byte{First, version, keyMode}, make([]byte, nonceBytes)...), 0, 0, 0, 16, 1, 2, 3))
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, l := range []*Links{plain, sealed} {
			if c, err := l.acceptHandshake(newScriptedConn(b)); err == nil {
				t.Errorf("acceptHandshake accepted the input as peer %q", c.peer)
			}
			if c, err := l.dialHandshake(newScriptedConn(b), "a"); err == nil {
				t.Errorf("dialHandshake accepted the input as peer %q", c.peer)
			}
		}
	})
}

// FuzzFrames checks that every frame read from arbitrary input is a part of it, and within the
// limit.
func FuzzFrames(f *testing.F) {
	f.Add([]byte{0, 0, 0, 1, 7, 0, 0, 0, 0})
	f.Add([]byte{255, 255, 255, 255, 1})
	f.Add([]byte{0, 0, 1})
	l := newIsolatedLinks(f, nil)
	f.Fuzz(func(t *testing.T, b []byte) {
		c := l.newHandshake(newScriptedConn(b), false).conn
		total := 0
		for {
			msg, err := c.readFrame(100)
			if err != nil {
				if errors.Is(err, io.EOF) && total != len(b) {
					t.Errorf("got io.EOF after %d of %d bytes, want io.ErrUnexpectedEOF", total, len(b))
				}
				return
			}
			if total += headBytes + len(msg); len(msg) > 100 || !bytes.HasSuffix(b[:total], msg) {
				t.Fatalf("read %q, which is not a frame of %q", msg, b)
			}
		}
	})
}

func TestHello(t *testing.T) {
	check := func(cluster, from, to string, i instance, n nonce) bool {
		h := hello{cluster[:min(len(cluster), maxCluster)], "x" + from[:min(len(from), maxName-1)], to[:min(len(to), maxName)], i, n}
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
	if err := quick.Check(check, nil); err != nil {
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
