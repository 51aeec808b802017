package server

import (
	"container/list"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"runtime"
	"sync"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/access"
)

const (
	maxConns = 10_000 // connections that are served, if the process may open enough files
	maxSpare = 256    // additional connections that are accepted only for /healthz, or to be refused

	// reservedFiles is the number of file descriptors that client connections may not use.
	// Gossip uses up to 512 links and 512 membership connections, and the store a few files.
	reservedFiles = 1200
)

// connLimits limits the number of client connections.
type connLimits struct {
	open      int // in any state
	served    int // of those, connections whose requests are served
	keepAlive int // of those, connections that stay open between requests
}

// connLimitsFor returns the limits for a process that may have the given number of open files.
// Clients get at most half of a small number.
func connLimitsFor(files int) connLimits {
	open := min(files-min(files/2, reservedFiles), maxConns+maxSpare)
	served := open - min(open/8, maxSpare)
	return connLimits{open: open, served: served, keepAlive: served - served/4}
}

// defaultWatches returns the default limit on watches. Unless connections are very scarce, it
// leaves a quarter of them for other requests.
func (l connLimits) defaultWatches() int {
	return min(max(l.served-l.served/4, fewStreams), maxStreams)
}

// limitListener is a listener that enforces connLimits so that idle connections cannot lock out
// other clients. A connection counts as served only from its first request. Until then, it is the
// first to be closed when a new one needs room. Connections that are idle after a request cannot
// fill the limit either, because those beyond connLimits.keepAlive are closed after one response.
//
// The server must use connContext as its ConnContext, and wrap its handler with limitConns.
type limitListener struct {
	net.Listener
	limits connLimits

	mu        sync.Mutex
	waiting   list.List // of *clientConn that are not served, oldest first
	served    int
	keepAlive int
}

// connState is the state of a client connection.
type connState int

const (
	connWaiting   connState = iota // no request has been admitted
	connOneShot                    // serves one request
	connKeepAlive                  // serves any number of requests
	connClosed
)

// clientConn is a connection that counts toward the limits until it is closed.
type clientConn struct {
	net.Conn
	socket net.Conn // Conn without its wrapper
	owner  *limitListener

	// Guarded by owner.mu.
	state   connState
	element *list.Element // in owner.waiting, while the state is connWaiting
}

// Accept implements net.Listener.
func (l *limitListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &clientConn{Conn: conn, socket: conn, owner: l}
	if runtime.GOOS != "windows" { // there, a write that times out may not report all that it sent
		c.Conn = &retryingConn{Conn: conn}
	}
	if evicted := l.add(c); evicted != nil {
		_ = evicted.Close() // none of its requests was served
	}
	return c, nil
}

// add counts a new connection. If there is no room for it, add returns the connection to close.
func (l *limitListener) add(c *clientConn) (evicted *clientConn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.element = l.waiting.PushBack(c)
	if l.waiting.Len()+l.served > l.limits.open {
		evicted = l.waiting.Front().Value.(*clientConn)
		l.remove(evicted)
	}
	return evicted
}

// remove stops counting a connection. The caller holds l.mu.
func (l *limitListener) remove(c *clientConn) {
	switch c.state {
	case connWaiting:
		l.waiting.Remove(c.element)
	case connOneShot:
		l.served--
	case connKeepAlive:
		l.served--
		l.keepAlive--
	case connClosed:
	}
	c.state = connClosed
}

// admit marks a waiting connection as served, if there is room. It returns the
// resulting state.
func (c *clientConn) admit() connState {
	l := c.owner
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.state != connWaiting || l.served >= l.limits.served {
		return c.state
	}
	l.waiting.Remove(c.element)
	l.served++
	c.state = connOneShot
	if l.keepAlive < l.limits.keepAlive {
		l.keepAlive++
		c.state = connKeepAlive
	}
	return c.state
}

// Close implements net.Conn.
func (c *clientConn) Close() error {
	c.owner.mu.Lock()
	c.owner.remove(c)
	c.owner.mu.Unlock()
	return c.Conn.Close()
}

// CloseWrite lets net/http end a response, such as status 431, before it closes a connection with
// unread data. The client would otherwise see a reset.
func (c *clientConn) CloseWrite() error {
	if tcp, ok := c.socket.(*net.TCPConn); ok {
		return tcp.CloseWrite()
	}
	return nil
}

// connKey is the context key of a request's *clientConn.
type connKey struct{}

func connContext(ctx context.Context, c net.Conn) context.Context {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	return context.WithValue(access.ConnContext(ctx), connKey{}, c)
}

// limitConns refuses the requests of connections that exceed the limit, and passes on all others.
// It never refuses the liveness probe, because a supervisor would restart a daemon that is only busy.
func limitConns(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := r.Context().Value(connKey{}).(*clientConn)
		state := c.admit()
		if state != connKeepAlive {
			w.Header().Set("Connection", "close")
		}
		isOverLimit := state == connWaiting || state == connClosed
		if isOverLimit && r.URL.EscapedPath() != healthPath {
			writeRefusal(w, r, busyRetry, fmt.Sprintf("too many connections: at most %d at a time", c.owner.limits.served))
			return
		}
		next.ServeHTTP(w, r)
	})
}
