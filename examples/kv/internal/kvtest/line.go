package kvtest

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"
)

// Line is an in-memory listener with a limited speed, for tests in a synctest bubble.
type Line struct {
	perByte time.Duration
	conns   chan net.Conn
	once    sync.Once
}

// NewLine returns a Line whose connections carry bytesPerSecond in each direction.
func NewLine(bytesPerSecond int) *Line {
	return &Line{perByte: time.Second / time.Duration(bytesPerSecond), conns: make(chan net.Conn)}
}

// Addr implements net.Listener.
func (l *Line) Addr() net.Addr { return &net.TCPAddr{} }

// Close implements net.Listener.
func (l *Line) Close() error {
	l.once.Do(func() { close(l.conns) })
	return nil
}

// Accept implements net.Listener.
func (l *Line) Accept() (net.Conn, error) {
	if conn, ok := <-l.conns; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

// Transport returns a transport that connects to l, whatever the address.
func (l *Line) Transport() *http.Transport {
	return &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		l.conns <- slowConn{server, l.perByte}
		return slowConn{client, l.perByte}, nil
	}}
}

// slowConn is a connection whose reads take time.
type slowConn struct {
	net.Conn
	perByte time.Duration
}

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), 4<<10)])
	time.Sleep(time.Duration(n) * c.perByte)
	return n, err
}
