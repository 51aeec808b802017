// Package web configures the HTTP servers of the examples.
package web

import (
	"net/http"
	"time"
)

// NewServer returns a server that disconnects stalled and idle clients. It answers with 403 if a
// web page of another origin sends a request with any method but GET, HEAD, or OPTIONS.
//
// The timeouts end when h takes over a connection, as for a WebSocket.
func NewServer(h http.Handler) *http.Server {
	return &http.Server{
		Handler:           http.NewCrossOriginProtection().Handler(h),
		ReadHeaderTimeout: 10 * time.Second,
		ReadTimeout:       30 * time.Second,

		// This includes the time to read the body, and to try several members in turn.
		WriteTimeout: 90 * time.Second,

		// Members close their idle connections sooner, so none sends a write on one that is closing.
		IdleTimeout: 2 * time.Minute,
	}
}
