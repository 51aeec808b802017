// Package web configures the HTTP servers of the examples.
package web

import (
	"fmt"
	"io"
	"net/http"
	"time"
)

const (
	readTimeout  = 30 * time.Second
	writeTimeout = 90 * time.Second // includes reading the body, and trying several members in turn
)

// NewServer is like [NewMemberServer], for a listener that browsers can reach. It answers with 403
// if a request fails [AllowsHost] with the given names, or if a web page of another origin sends
// one with any method but GET, HEAD, or OPTIONS.
func NewServer(h http.Handler, names ...string) *http.Server {
	h = http.NewCrossOriginProtection().Handler(h)
	return NewMemberServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !AllowsHost(r, names) {
			http.Error(w, fmt.Sprintf("the host name %.255q is not allowed: use localhost or an IP address", r.Host), http.StatusForbidden)
			return
		}
		h.ServeHTTP(w, r)
	}))
}

// NewMemberServer returns a server for the calls of other members. It disconnects stalled and idle
// clients. The timeouts end when h takes over a connection, as for a WebSocket.
func NewMemberServer(h http.Handler) *http.Server {
	return &http.Server{
		Handler:           h,
		ReadHeaderTimeout: 10 * time.Second,
		ReadTimeout:       readTimeout,
		WriteTimeout:      writeTimeout,

		// Members close their idle connections sooner, so none sends a write on one that is closing.
		IdleTimeout: 2 * time.Minute,
	}
}

// Body returns the body of r. It restarts the server's timeouts whenever data arrives, so that a
// slow upload fails only if it stalls.
func Body(w http.ResponseWriter, r *http.Request) io.Reader {
	return renewingBody{body: r.Body, conn: http.NewResponseController(w)}
}

type renewingBody struct {
	body io.Reader
	conn *http.ResponseController
}

func (b renewingBody) Read(p []byte) (int, error) {
	n, err := b.body.Read(p[:min(len(p), 4<<10)]) // a chunked read may block until p is full
	if err != nil {
		return n, err // after the end of the body, a read deadline would cancel the request
	}

	// These fail only if the connection is closed, which the next read reports.
	_ = b.conn.SetReadDeadline(time.Now().Add(readTimeout))
	_ = b.conn.SetWriteDeadline(time.Now().Add(writeTimeout))
	return n, nil
}

// Untimed suspends the write timeout while h runs. It is for a long wait with a short response.
func Untimed(h http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		// The calls fail only if the connection is closed.
		conn := http.NewResponseController(w)
		_ = conn.SetWriteDeadline(time.Time{})
		h(w, r)
		_ = conn.SetWriteDeadline(time.Now().Add(writeTimeout))
	}
}
