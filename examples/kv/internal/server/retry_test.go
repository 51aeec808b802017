//go:build !windows

package server

import (
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

// fullSocket models a socket whose large buffer drains too slowly to wake a blocked writer.
type fullSocket struct {
	net.Conn
	rate             int // bytes per second
	written          int
	opened, deadline time.Time
}

func (s *fullSocket) Accept() (net.Conn, error) { return s, nil }

func (s *fullSocket) Addr() net.Addr { return nil }

func (s *fullSocket) SetWriteDeadline(t time.Time) error {
	s.deadline = t
	return nil
}

func (s *fullSocket) Write(p []byte) (int, error) {
	if time.Until(s.deadline) <= 0 {
		return 0, os.ErrDeadlineExceeded
	}
	n := min(len(p), int(time.Since(s.opened).Seconds())*s.rate-s.written)
	s.written += n
	if n == len(p) {
		return n, nil
	}
	time.Sleep(time.Until(s.deadline))
	return n, os.ErrDeadlineExceeded
}

func TestWritesFollowSlowReader(t *testing.T) {
	for rate, succeeds := range map[int]bool{2000: true, 300: false, 0: false} {
		synctest.Test(t, func(t *testing.T) {
			socket := &fullSocket{rate: rate, opened: time.Now()}
			l := limitListener{Listener: socket, limits: testLimits}
			conn, err := l.Accept()
			if err != nil {
				t.Fatal(err)
			}

			out := progressWriter{w: conn, deadline: &deadline{timeout: streamWriteTimeout, set: conn.SetWriteDeadline}}
			out.deadline.renew()
			n, err := out.Write(make([]byte, 1<<20))
			if (err == nil) != succeeds || n != socket.written {
				t.Errorf("rate %d: got %d, %v; want %d, and success: %t", rate, n, err, socket.written, succeeds)
			}
			if took := time.Since(socket.opened); !succeeds && took != streamWriteTimeout {
				t.Errorf("rate %d: cut off after %v, want %v", rate, took, streamWriteTimeout)
			}
		})
	}
}
