package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// keyRoute names the route of keys in warnings.
const keyRoute = "/v1/kv/{key}"

// keyParameters are the query parameters of keyRoute, by method.
var keyParameters = map[string][]string{http.MethodPut: {"ttl", "confirm"}, http.MethodDelete: {"confirm"}}

func (a *api) key(w http.ResponseWriter, r *http.Request, escaped string) {
	a.ignored.checkQuery(r, keyRoute, keyParameters[r.Method]...)
	key, err := url.PathUnescape(escaped)
	switch {
	case err != nil:
		fail(w, http.StatusBadRequest, "the key is not percent-encoded correctly")
		return
	case key == "" || len(key) > maxKey:
		fail(w, http.StatusBadRequest, "a key must be 1 to 1024 bytes long, got "+strconv.Itoa(len(key)))
		return
	}
	on, err := conditionsOf(r)
	if err != nil {
		fail(w, http.StatusBadRequest, err.Error())
		return
	}
	switch r.Method {
	case http.MethodGet, http.MethodHead:
		a.get(w, r, key, on)
	case http.MethodPut:
		a.put(w, r, key, on)
	case http.MethodDelete:
		a.delete(w, r, key, on)
	default:
		w.Header().Set("Allow", "GET, HEAD, PUT, DELETE")
		fail(w, http.StatusMethodNotAllowed, "method not allowed: use GET, PUT, or DELETE")
	}
}

func (a *api) get(w http.ResponseWriter, r *http.Request, key string, on conditions) {
	value, expires, ok := a.keys.GetWithExpiry(key)
	if !ok {
		if !a.caughtUp(w, r) {
			return
		}
		value, expires, ok = a.keys.GetWithExpiry(key)
	}
	if !ok {
		fail(w, http.StatusNotFound, errAbsent.Error())
		return
	}
	if !a.bodies.take(int64(len(value))) {
		failFor(w, busyRetry, manyBodies)
		return
	}
	defer a.bodies.give(int64(len(value)))
	h := w.Header()
	h.Set("ETag", tagOf(value))
	h.Set("Cache-Control", "no-cache") // it may be kept, but must be asked for again
	if !expires.IsZero() {
		left := time.Until(expires) + time.Millisecond - 1 // rounded up
		h.Set("X-TTL", max(left, minTTL).Truncate(time.Millisecond).String())
	}
	switch on.check(value, ok) {
	case http.StatusNotModified:
		w.WriteHeader(http.StatusNotModified)
	case http.StatusPreconditionFailed:
		fail(w, http.StatusPreconditionFailed, errCondition.Error())
	default:
		h.Set("Content-Type", "application/octet-stream")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Content-Length", strconv.Itoa(len(value)))
		w.Write(value)
	}
}

func (a *api) put(w http.ResponseWriter, r *http.Request, key string, on conditions) {
	if r.Header.Get("Content-Range") != "" {
		fail(w, http.StatusBadRequest, "Content-Range is not supported: send the whole value")
		return
	}
	a.ignored.checkEncoding(r, keyRoute)
	ttl, err := ttlOf(r)
	if err != nil {
		fail(w, http.StatusBadRequest, err.Error())
		return
	}
	if r.ContentLength > maxValue { // refused before it is sent, if the client waits for 100 Continue
		tooLarge(w)
		return
	}
	if on.given() && !a.caughtUp(w, r) {
		return
	}
	size := r.ContentLength
	if size < 0 { // unknown
		size = maxValue
	}
	if !a.bodies.take(size) {
		failFor(w, busyRetry, manyBodies)
		return
	}
	defer a.bodies.give(size)
	value, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxValue))
	var over *http.MaxBytesError
	switch {
	case errors.As(err, &over):
		tooLarge(w)
	case errors.Is(err, os.ErrDeadlineExceeded):
		fail(w, http.StatusRequestTimeout, "timed out reading the body: a request may take at most "+requestWait.String())
	case err != nil:
		fail(w, http.StatusBadRequest, "the body could not be read: "+err.Error())
	default:
		a.write(w, r, tagOf(value), func(ctx context.Context) error {
			switch {
			case on.given():
				return on.write(a.keys, key, func(unchanged func([]byte, bool) error) error {
					return a.keys.SetIf(ctx, key, value, ttl, unchanged)
				})
			case ttl > 0:
				return a.keys.SetTTL(ctx, key, value, ttl)
			default:
				return a.keys.Set(ctx, key, value)
			}
		})
	}
}

func (a *api) delete(w http.ResponseWriter, r *http.Request, key string, on conditions) {
	// Deleting an absent key writes nothing, so the key would appear once the daemon catches up.
	if _, ok := a.keys.Get(key); (!ok || on.given()) && !a.caughtUp(w, r) {
		return
	}
	a.write(w, r, "", func(ctx context.Context) error {
		if !on.given() {
			return a.keys.Delete(ctx, key)
		}
		return on.write(a.keys, key, func(unchanged func([]byte, bool) error) error {
			return a.keys.DeleteIf(ctx, key, unchanged)
		})
	})
}

// ttlOf returns how long the value of a request is to live, 0 for ever.
func ttlOf(r *http.Request) (time.Duration, error) {
	query, err := parameters(r, "ttl")
	if err != nil || !query.Has("ttl") {
		return 0, err
	}
	ttl, err := parseDuration(query.Get("ttl"))
	if err != nil || ttl < minTTL || ttl > maxTTL {
		return 0, fmt.Errorf("ttl: want a duration from %v to %v, such as 30s or 7d, got %q", minTTL, maxTTL, query.Get("ttl"))
	}
	return ttl, nil
}

// write does a write and answers with what came of it; tag is that of the new value, if
// there is one.
func (a *api) write(w http.ResponseWriter, r *http.Request, tag string, f func(context.Context) error) {
	copies, err := copiesOf(r)
	if err != nil {
		fail(w, http.StatusBadRequest, err.Error())
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), a.patience)
	defer cancel()
	switch err := f(ctx); {
	case err == nil:
		if !a.confirm(ctx, w, copies) {
			return
		}
		if tag != "" {
			w.Header().Set("ETag", tag)
		}
		w.WriteHeader(http.StatusNoContent)
	case errors.Is(err, errCondition):
		fail(w, http.StatusPreconditionFailed, err.Error())
	case errors.Is(err, gossip.ErrClock):
		a.clock.warn(a.log, "rejecting writes because the clock is too far ahead", "err", err)
		failFor(w, clockRetry, "this daemon's clock is far ahead of most other daemons; correct its system time")
	case errors.Is(err, gossip.ErrTooLarge):
		fail(w, http.StatusRequestEntityTooLarge, "the key and value together exceed the maximum update size")
	case errors.Is(err, gossip.ErrQuota):
		fail(w, http.StatusInsufficientStorage, err.Error()+"; delete keys, or raise -max-keys or -max-bytes")
	case errors.Is(err, gossip.ErrStore):
		failFor(w, writeRetry, err.Error())
	case errors.Is(err, gossip.ErrNotDurable):
		fail(w, http.StatusInternalServerError, "written, but a crash of this daemon may lose it: "+err.Error())
	case errors.Is(err, gossip.ErrClosed):
		fail(w, http.StatusServiceUnavailable, "the daemon is shutting down")
	case errors.Is(err, gossip.ErrJoining):
		failFor(w, writeRetry, "the daemon is still joining the cluster; retry later")
	case errors.Is(err, gossip.ErrThrottled):
		failFor(w, writeRetry, "the write was throttled because replication cannot keep up; retry later")
	case ctx.Err() != nil:
		fail(w, http.StatusServiceUnavailable, "the request was canceled or timed out")
	default:
		fail(w, http.StatusInternalServerError, err.Error())
	}
}

func tooLarge(w http.ResponseWriter) {
	fail(w, http.StatusRequestEntityTooLarge, "a value must be at most 524288 bytes long")
}
