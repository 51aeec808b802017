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

// After how long clients may try again what was refused.
const (
	writeRetry = time.Second      // a write that did not get its turn
	clockRetry = 10 * time.Second // one that the daemon's clock does not allow: somebody must set it
	watchRetry = 10 * time.Second // a watch that there is no room for
)

// fail answers with an error.
func fail(w http.ResponseWriter, status int, message string) {
	answer(w, status, map[string]string{"error": message})
}

// writeUnavailable is fail for a reason that will pass: it says after how long to try again.
func writeUnavailable(w http.ResponseWriter, retry time.Duration, message string) {
	w.Header().Set("Retry-After", strconv.Itoa(int(retry.Seconds())))
	fail(w, http.StatusServiceUnavailable, message)
}

// writeRefusal is failFor for what may be a watch. A browser's EventSource gives up for good at any
// status but 200, and comes back by itself when a stream ends: so who asks for a stream of
// events, as it does, gets one that says in the event refused why it ends.
func writeRefusal(w http.ResponseWriter, r *http.Request, retry time.Duration, message string) {
	if !wantsEvents(r) {
		writeUnavailable(w, retry, message)
		return
	}
	writeStreamHeader(w)
	data, err := json.Marshal(map[string]string{"error": message})
	if err != nil {
		panic(err) // strings have an encoding
	}
	fmt.Fprintf(w, "retry: %d\nevent: refused\ndata: %s\n\n", retry.Milliseconds(), data)
}

// wantsEvents reports whether a request names event streams as what it accepts.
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

// logLimiter logs what may happen often: once a second at most. The zero value is ready.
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
