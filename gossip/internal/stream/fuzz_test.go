package stream

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"testing"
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
			if c, err := l.newHandshake(newScriptedConn(b), false).accept(); err == nil {
				t.Errorf("acceptHandshake accepted the input as peer %q", c.peer)
			}
			if c, err := l.newHandshake(newScriptedConn(b), true).dial("a"); err == nil {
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
