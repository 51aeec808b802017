package server

import (
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
)

// progressBytes is how much of a body must be transferred to renew a timeout. If every byte counted,
// a client could hold the daemon's memory almost indefinitely by trickling.
//
// A client must read faster than this size implies, about 8 KiB per second, because the daemon sees
// progress only when the client's kernel asks for more data, which it does in large steps. On
// Linux, a step is about 128 KiB, or a sixteenth of the receive buffer if that is more. The buffer
// grows while a client reads quickly, so a client that slows down afterward needs another 3 KiB per
// second for each MiB of buffer. Setting SO_RCVBUF prevents that growth. A client can pause for as
// long as the pending data fits in the sockets' buffers.
const progressBytes = 32 << 10

// renewDeadlines restarts the server's read and write timeouts after every progressBytes of a request
// or response body, so that a transfer does not time out while it makes progress.
func renewDeadlines(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		server := r.Context().Value(http.ServerContextKey).(*http.Server)
		rc := http.NewResponseController(w)
		read := &deadline{timeout: server.ReadTimeout, set: rc.SetReadDeadline}
		write := &deadline{timeout: server.WriteTimeout, set: rc.SetWriteDeadline}
		renewing := *r // the server inspects the body of the original
		renewing.Body = &renewingBody{ReadCloser: r.Body, read: read, write: write}
		out := progressWriter{w: w, deadline: write}
		next.ServeHTTP(&renewingResponse{ResponseWriter: w, out: out, read: read, write: write}, &renewing)
	})
}

// deadline is the read or write deadline of one request. It is safe for concurrent use.
type deadline struct {
	timeout time.Duration
	set     func(time.Time) error

	mu         sync.Mutex
	overridden bool
}

// renew restarts the timeout, unless the deadline has been overridden.
func (d *deadline) renew() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.overridden {
		_ = d.set(time.Now().Add(d.timeout)) // fails only if the connection is closed or has no deadlines
	}
}

// override sets a deadline that progress does not extend. The access policy relies on that to cut
// off a client.
func (d *deadline) override(t time.Time) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.overridden = true
	return d.set(t)
}

// renewingBody is a request body that renews the deadlines as it is read.
type renewingBody struct {
	io.ReadCloser
	read, write *deadline
	received    int // bytes toward the next renewal
}

func (b *renewingBody) Read(p []byte) (int, error) {
	// A read of a chunked body may block until p is full, so it must end at the next renewal.
	n, err := b.ReadCloser.Read(p[:min(len(p), progressBytes-b.received)])
	if err != nil {
		return n, err
	}
	b.received += n
	if b.received == progressBytes {
		b.received = 0
		b.read.renew()
		b.write.renew() // the write timeout runs from the end of the request header
	}
	return n, nil
}

// renewingResponse is a ResponseWriter that renews the write deadline as it is written.
type renewingResponse struct {
	http.ResponseWriter
	out         progressWriter
	read, write *deadline
}

func (w *renewingResponse) Write(p []byte) (int, error) { return w.out.Write(p) }

// SetReadDeadline is called by http.ResponseController.
func (w *renewingResponse) SetReadDeadline(t time.Time) error { return w.read.override(t) }

// SetWriteDeadline is called by http.ResponseController.
func (w *renewingResponse) SetWriteDeadline(t time.Time) error { return w.write.override(t) }

// Unwrap is called by http.ResponseController.
func (w *renewingResponse) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// progressWriter renews a deadline after every progressBytes, even in the middle of a write.
type progressWriter struct {
	w        io.Writer
	deadline *deadline
	sent     int // bytes toward the next renewal
}

func (w *progressWriter) Write(p []byte) (int, error) {
	written := 0
	for {
		end := min(len(p), written+progressBytes-w.sent)
		n, err := w.w.Write(p[written:end])
		written += n
		w.sent += n
		if err == nil && w.sent == progressBytes {
			w.sent = 0
			w.deadline.renew()
		}
		if err != nil || written == len(p) {
			return written, err
		}
	}
}

// limitBody is http.MaxBytesReader, which needs the server's own ResponseWriter to close the
// connection after a body that is too large.
func limitBody(w http.ResponseWriter, r *http.Request, limit int64) io.Reader {
	if renewing, ok := w.(*renewingResponse); ok {
		w = renewing.Unwrap()
	}
	return http.MaxBytesReader(w, r.Body, limit)
}

// writeTooSlow responds to a request whose body missed the read deadline.
func writeTooSlow(w http.ResponseWriter) {
	message := fmt.Sprintf("timed out reading the body: fewer than %d bytes arrived in %v", progressBytes, requestTimeout)
	api.WriteError(w, http.StatusRequestTimeout, message)
}
