package main

import (
	"io"
	"net/http"
	"time"
)

// drainBodies discards the part of a request body that next did not read. Closing a connection with
// unread data resets it, so a client that sends its whole request before it reads would otherwise
// never see why the request was refused.
//
// The response goes out first, so that other clients can stop sending. Draining ends after maxDrain
// bytes or drainWait, and holds nothing but the connection.
func drainBodies(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength == 0 || r.ProtoMajor != 1 { // HTTP/2 ends a stream without a TCP reset
			next.ServeHTTP(w, r)
			return
		}
		// The server inspects the body of the original request to decide whether to keep the
		// connection, so only a copy gets the wrapper.
		body := &trackedBody{ReadCloser: r.Body}
		tracked := *r
		tracked.Body = body
		next.ServeHTTP(w, &tracked)
		if body.ended {
			return
		}
		rc := http.NewResponseController(w)
		if rc.SetReadDeadline(time.Now().Add(maxDrainTime)) == nil && rc.Flush() == nil {
			_, _ = io.CopyN(io.Discard, body, maxDrainBytes) // if any is left, the server closes the connection
		}
	})
}

// trackedBody is a request body that records whether reading has ended, at EOF or with an error.
type trackedBody struct {
	io.ReadCloser
	ended bool
}

func (b *trackedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.ended = b.ended || err != nil
	return n, err
}
