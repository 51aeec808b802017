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

func (a *handler) serveKey(w http.ResponseWriter, r *http.Request, escaped string) {
	a.warner.checkQuery(r, keyRoute, keyParameters[r.Method]...)
	key, err := url.PathUnescape(escaped)
	switch {
	case err != nil:
		fail(w, http.StatusBadRequest, "the key is not percent-encoded correctly")
		return
	case key == "" || len(key) > maxKey:
		fail(w, http.StatusBadRequest, "a key must be 1 to 1024 bytes long, got "+strconv.Itoa(len(key)))
		return
	}
	conds, err := parseConditions(r)
	if err != nil {
		fail(w, http.StatusBadRequest, err.Error())
		return
	}
	switch r.Method {
	case http.MethodGet, http.MethodHead:
		a.get(w, r, key, conds)
	case http.MethodPut:
		a.put(w, r, key, conds)
	case http.MethodDelete:
		a.delete(w, r, key, conds)
	default:
		w.Header().Set("Allow", "GET, HEAD, PUT, DELETE")
		fail(w, http.StatusMethodNotAllowed, "method not allowed: use GET, PUT, or DELETE")
	}
}

func (a *handler) get(w http.ResponseWriter, r *http.Request, key string, conds conditions) {
	value, expires, ok := a.keys.GetWithExpiry(key)
	if !ok {
		if !a.awaitCatchUp(w, r) {
			return
		}
		value, expires, ok = a.keys.GetWithExpiry(key)
	}
	if !ok {
		fail(w, http.StatusNotFound, errAbsent.Error())
		return
	}
	if !a.valueBytes.tryAcquire(int64(len(value))) {
		writeUnavailable(w, busyRetry, tooManyBytes)
		return
	}
	defer a.valueBytes.release(int64(len(value)))
	header := w.Header()
	header.Set("ETag", etagOf(value))
	header.Set("Cache-Control", "no-cache") // a cache must revalidate it
	if !expires.IsZero() {
		left := time.Until(expires) + time.Millisecond - 1 // rounded up
		header.Set("X-TTL", max(left, minTTL).Truncate(time.Millisecond).String())
	}
	switch conds.check(value, ok) {
	case http.StatusNotModified:
		w.WriteHeader(http.StatusNotModified)
	case http.StatusPreconditionFailed:
		fail(w, http.StatusPreconditionFailed, errCondition.Error())
	default:
		header.Set("Content-Type", "application/octet-stream")
		header.Set("X-Content-Type-Options", "nosniff")
		header.Set("Content-Length", strconv.Itoa(len(value)))
		w.Write(value)
	}
}

func (a *handler) put(w http.ResponseWriter, r *http.Request, key string, conds conditions) {
	if r.Header.Get("Content-Range") != "" {
		fail(w, http.StatusBadRequest, "Content-Range is not supported: send the whole value")
		return
	}
	a.warner.checkEncoding(r, keyRoute)
	ttl, err := parseTTL(r)
	if err != nil {
		fail(w, http.StatusBadRequest, err.Error())
		return
	}
	if r.ContentLength > maxValue { // a client that waits for 100 Continue never sends the body
		writeTooLarge(w)
		return
	}
	if conds.present() && !a.awaitCatchUp(w, r) {
		return
	}
	size := r.ContentLength
	if size < 0 { // the length is unknown, so reserve the maximum
		size = maxValue
	}
	if !a.valueBytes.tryAcquire(size) {
		writeUnavailable(w, busyRetry, tooManyBytes)
		return
	}
	defer a.valueBytes.release(size)
	value, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxValue))
	var tooBig *http.MaxBytesError
	switch {
	case errors.As(err, &tooBig):
		writeTooLarge(w)
	case errors.Is(err, os.ErrDeadlineExceeded):
		fail(w, http.StatusRequestTimeout, "timed out reading the body: a request may take at most "+requestTimeout.String())
	case err != nil:
		fail(w, http.StatusBadRequest, "the body could not be read: "+err.Error())
	default:
		a.write(w, r, etagOf(value), func(ctx context.Context) error {
			switch {
			case conds.present():
				return conds.write(a.keys, key, func(unchanged func([]byte, bool) error) error {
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

func (a *handler) delete(w http.ResponseWriter, r *http.Request, key string, conds conditions) {
	// Deleting an absent key writes nothing, so the key would appear once the daemon catches up.
	if _, ok := a.keys.Get(key); (!ok || conds.present()) && !a.awaitCatchUp(w, r) {
		return
	}
	a.write(w, r, "", func(ctx context.Context) error {
		if !conds.present() {
			return a.keys.Delete(ctx, key)
		}
		return conds.write(a.keys, key, func(unchanged func([]byte, bool) error) error {
			return a.keys.DeleteIf(ctx, key, unchanged)
		})
	})
}

// parseTTL returns the TTL of a request, or 0 if it has none.
func parseTTL(r *http.Request) (time.Duration, error) {
	query, err := parseQuery(r, "ttl")
	if err != nil || !query.Has("ttl") {
		return 0, err
	}
	ttl, err := parseDuration(query.Get("ttl"))
	if err != nil || ttl < minTTL || ttl > maxTTL {
		return 0, fmt.Errorf("ttl: want a duration from %v to %v, such as 30s or 7d, got %q", minTTL, maxTTL, query.Get("ttl"))
	}
	return ttl, nil
}

// write calls f to perform a write, and responds with the outcome. tag is the entity tag of the new
// value, or empty for a delete.
func (a *handler) write(w http.ResponseWriter, r *http.Request, tag string, f func(context.Context) error) {
	copies, err := parseConfirm(r)
	if err != nil {
		fail(w, http.StatusBadRequest, err.Error())
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), a.writeTimeout)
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
		a.clockLog.warn(a.log, "rejecting writes because the clock is too far ahead", "err", err)
		writeUnavailable(w, clockRetry, "this daemon's clock is far ahead of most other daemons; correct its system time")
	case errors.Is(err, gossip.ErrTooLarge):
		fail(w, http.StatusRequestEntityTooLarge, "the key and value together exceed the maximum update size")
	case errors.Is(err, gossip.ErrQuota):
		fail(w, http.StatusInsufficientStorage, err.Error()+"; delete keys, or raise -max-keys or -max-bytes")
	case errors.Is(err, gossip.ErrStore):
		writeUnavailable(w, writeRetry, err.Error())
	case errors.Is(err, gossip.ErrNotDurable):
		fail(w, http.StatusInternalServerError, "written, but a crash of this daemon may lose it: "+err.Error())
	case errors.Is(err, gossip.ErrClosed):
		fail(w, http.StatusServiceUnavailable, "the daemon is shutting down")
	case errors.Is(err, gossip.ErrJoining):
		writeUnavailable(w, writeRetry, "the daemon is still joining the cluster; retry later")
	case errors.Is(err, gossip.ErrThrottled):
		writeUnavailable(w, writeRetry, "the write was throttled because replication cannot keep up; retry later")
	case ctx.Err() != nil:
		fail(w, http.StatusServiceUnavailable, "the request was canceled or timed out")
	default:
		fail(w, http.StatusInternalServerError, err.Error())
	}
}

func writeTooLarge(w http.ResponseWriter) {
	fail(w, http.StatusRequestEntityTooLarge, "a value must be at most 524288 bytes long")
}
