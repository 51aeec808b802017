package main

import (
	"context"
	"net/http"
	"sync"
	"time"
)

// recheckInterval is how often the role of a client is checked while its request runs.
const recheckInterval = time.Second

// guard passes on the requests that the sender's role allows, and cuts off a request when its
// sender loses that role. Anyone may ask whether the daemon is alive and ready.
func (a *access) guard(next http.Handler) http.Handler {
	if a == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/healthz" || r.URL.Path == "/readyz" {
			next.ServeHTTP(w, r)
			return
		}
		need := roleRead
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			need = roleWrite
		}
		client := credentialsOf(r)
		have, certErr := a.roleOf(client, 0)
		if certErr != nil {
			w.Header().Set("Connection", "close") // only a new connection can present a renewed certificate
		}
		switch {
		case have >= need:
			serveWhile(next, w, r, func() bool {
				have, _ := a.roleOf(client, recheckInterval)
				if have < need {
					a.log.Info("cutting off a request because its client lost access", "client", r.RemoteAddr)
				}
				return have >= need
			})
		case have == roleNone:
			message := "a token or a client certificate is needed, and it must be listed in the daemon's -access file"
			if certErr != nil {
				message = "the client certificate is no longer valid: " + certErr.Error()
			}
			w.Header().Set("WWW-Authenticate", "Bearer")
			fail(w, http.StatusUnauthorized, message)
		default:
			fail(w, http.StatusForbidden, "this client has read-only access; writing needs the write role in the daemon's -access file")
		}
	})
}

// serveWhile serves a request, and calls allowed every recheckInterval until the handler returns.
// If allowed returns false, serveWhile cancels the request's context, interrupts its reads and
// writes, and aborts the response, so that the client cannot mistake a part for the whole.
func serveWhile(next http.Handler, w http.ResponseWriter, r *http.Request, allowed func() bool) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	var (
		mu        sync.Mutex // keeps the timer from using w after the handler has returned
		timer     *time.Timer
		done, cut bool
	)
	mu.Lock()
	timer = time.AfterFunc(recheckInterval, func() {
		ok := allowed()
		mu.Lock()
		defer mu.Unlock()
		switch {
		case done:
		case ok:
			timer.Reset(recheckInterval)
		default:
			cut = true
			cancel()
			rc, past := http.NewResponseController(w), time.Unix(1, 0)
			_ = rc.SetWriteDeadline(past) // fails only if the connection is closed already
			_ = rc.SetReadDeadline(past)
		}
	})
	mu.Unlock()
	defer func() {
		mu.Lock()
		defer mu.Unlock()
		done = true
		timer.Stop()
		if cut {
			panic(http.ErrAbortHandler)
		}
	}()
	next.ServeHTTP(w, r.WithContext(ctx))
}
