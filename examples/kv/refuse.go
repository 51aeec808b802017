package main

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Values of the Retry-After header.
const (
	writeRetry = time.Second      // for a write that was throttled or has not arrived
	clockRetry = 10 * time.Second // for a wrong clock, which an operator must correct
	watchRetry = 10 * time.Second // for too many watches
)

// fail responds with an error message in JSON. It sets Content-Length, so that the client has the
// complete response while the server is still draining the request.
func fail(w http.ResponseWriter, status int, message string) {
	answer(w, status, map[string]string{"error": message})
}

// writeUnavailable responds with status 503 and a Retry-After header.
func writeUnavailable(w http.ResponseWriter, retry time.Duration, message string) {
	w.Header().Set("Retry-After", strconv.Itoa(int(retry.Seconds())))
	fail(w, http.StatusServiceUnavailable, message)
}

// writeRefusal is writeUnavailable for a request that may be a watch. A browser's EventSource gives
// up permanently on any status but 200, but reconnects when a stream ends. So a client that accepts
// event streams gets a stream that has only a "refused" event with the message.
func writeRefusal(w http.ResponseWriter, r *http.Request, retry time.Duration, message string) {
	if !wantsEvents(r) {
		writeUnavailable(w, retry, message)
		return
	}
	writeStreamHeader(w)
	data, err := json.Marshal(map[string]string{"error": message})
	if err != nil {
		panic(err) // encoding a string cannot fail
	}
	fmt.Fprintf(w, "retry: %d\nevent: refused\ndata: %s\n\n", retry.Milliseconds(), data)
}

// wantsEvents reports whether the Accept header of r lists text/event-stream.
func wantsEvents(r *http.Request) bool {
	for _, line := range r.Header.Values("Accept") {
		for kind := range strings.SplitSeq(line, ",") {
			kind, _, _ = strings.Cut(kind, ";")
			if strings.EqualFold(strings.TrimSpace(kind), "text/event-stream") {
				return true
			}
		}
	}
	return false
}

// logLimiter logs at most one warning per second. The zero value is ready to use.
type logLimiter struct {
	mu   sync.Mutex
	last time.Time
}

func (l *logLimiter) warn(log *slog.Logger, message string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); l.last.IsZero() || now.Sub(l.last) >= time.Second {
		l.last = now
		log.Warn(message, args...)
	}
}
