package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// Limits of what clients may take of the daemon at a time.
const (
	maxConns   = 10_000    // connections that are served
	maxRefused = 256       // more that are told so; others are closed at once
	maxBodies  = 256 << 20 // bytes of values that are being received, written or sent
	maxLists   = 256       // lists of keys that are being sent

	maxHeader   = 64 << 10 // bytes of a request without its body
	headerWait  = 5 * time.Second
	requestWait = 30 * time.Second
	answerWait  = time.Minute // from the end of the header on; watches have none
	idleWait    = 2 * time.Minute

	busyRetry = time.Second // after how long who was refused may try again
)

// What those are told for whom there is no room.
var (
	manyConns  = fmt.Sprintf("too many connections: at most %d at a time", maxConns)
	manyBodies = fmt.Sprintf("too much data in flight: values may total at most %d bytes at a time", maxBodies)
	manyLists  = fmt.Sprintf("too many key listings: at most %d at a time", maxLists)
)

// counted is a listener that counts its connections, and accepts no more than it should.
type counted struct {
	net.Listener
	most int64 // that are served
	open atomic.Int64
}

// Accept implements net.Listener.
func (l *counted) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		n := l.open.Add(1)
		if n <= l.most+maxRefused {
			return &countedConn{Conn: c, excess: n > l.most, done: sync.OnceFunc(func() { l.open.Add(-1) })}, nil
		}
		l.open.Add(-1)
		_ = c.Close() // it was never used
	}
}

type countedConn struct {
	net.Conn
	excess bool
	done   func()
}

// Close implements net.Conn.
func (c *countedConn) Close() error {
	defer c.done()
	return c.Conn.Close()
}

// excess is the key under which the context of a connection says that there are too many.
type excess struct{}

func connContext(ctx context.Context, c net.Conn) context.Context {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	if c, ok := c.(*countedConn); ok && c.excess {
		return context.WithValue(ctx, excess{}, true)
	}
	return ctx
}

// refuseExcess answers requests of connections that are too many, and passes on all others.
func refuseExcess(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Context().Value(excess{}) == nil {
			next.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Connection", "close")
		refuse(w, r, busyRetry, manyConns)
	})
}

// room is for what many clients take at a time, in bytes or pieces.
type room struct {
	most  int64
	taken atomic.Int64
}

// take says whether there is room for n more; then they must be given back.
func (r *room) take(n int64) bool {
	if r.taken.Add(n) <= r.most {
		return true
	}
	r.taken.Add(-n)
	return false
}

func (r *room) give(n int64) { r.taken.Add(-n) }
