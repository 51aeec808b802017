package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/keyio"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

// exportPageBytes is the target size of a page of an export. The last entry may exceed it.
const exportPageBytes = 128 << 10

// export responds with one page of the keys that begin with the prefix parameter and sort after the
// after parameter. The daemon keeps no state between pages, so a client may be arbitrarily slow.
func (h *handler) export(w http.ResponseWriter, r *http.Request) {
	query, err := parseQuery(r, "prefix", "after")
	switch {
	case err != nil:
		api.WriteError(w, http.StatusBadRequest, err.Error())
		return
	case !h.awaitCatchUp(w, r):
		return
	case !h.lists.tryAcquire(1):
		writeUnavailable(w, busyRetry, tooManyLists)
		return
	}
	defer h.lists.release(1)
	var page []byte
	last, count := query.Get("after"), 0
	for key := range h.keys.From(query.Get("prefix"), last) {
		if key <= last {
			continue
		}
		if len(page) >= exportPageBytes {
			w.Header().Set("X-Next-After", strings.ReplaceAll(url.QueryEscape(last), "+", "%20"))
			break
		}
		if value, expires, ok := h.keys.GetWithExpiry(key); ok {
			page = keyio.Entry{Key: key, Value: value, Expires: expires}.Append(page)
			last = key
			count++
		}
	}
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.Header().Set("Content-Length", strconv.Itoa(len(page)))
	w.Header().Set(api.CountHeader, strconv.Itoa(count))
	w.Write(page)
}

// importBatch writes the entries in the body, either all or none.
func (h *handler) importBatch(w http.ResponseWriter, r *http.Request) {
	if !h.awaitCatchUp(w, r) { // otherwise the writes could be older than those that they should override
		return
	}
	size := r.ContentLength
	if size < 0 || size > api.MaxBatchBytes {
		size = api.MaxBatchBytes
	}
	if !h.valueBytes.tryAcquire(size) {
		writeUnavailable(w, busyRetry, tooManyBytes)
		return
	}
	defer h.valueBytes.release(size)
	var batch []keyio.Entry
	for e, err := range keyio.NewReader(limitBody(w, r, api.MaxBatchBytes)).All() {
		switch {
		case errors.As(err, new(*http.MaxBytesError)), err == nil && len(batch) == api.MaxBatch:
			api.WriteError(w, http.StatusRequestEntityTooLarge, fmt.Sprintf("a batch may have at most %d keys and %d bytes; kv import splits larger input", api.MaxBatch, api.MaxBatchBytes))
			return
		case errors.Is(err, os.ErrDeadlineExceeded):
			writeTooSlow(w)
			return
		case err != nil:
			api.WriteError(w, http.StatusBadRequest, err.Error())
			return
		}
		batch = append(batch, e)
	}
	h.write(w, r, "", func(ctx context.Context) error {
		expired := 0
		err := h.keys.Edit(ctx, func(edit *model.MapEdit[[]byte]) error {
			expired = 0 // a throttled edit runs twice
			now := time.Now()
			for _, e := range batch {
				if ttl, ok := e.Remaining(now); !ok {
					expired++
				} else if err := edit.SetTTL(e.Key, e.Value, ttl); err != nil {
					return err
				}
			}
			return nil
		})
		if expired > 0 {
			w.Header().Set(api.ExpiredHeader, strconv.Itoa(expired))
		}
		return err
	})
}
