package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/keyio"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var errBatchTooLarge = errors.New("the keys and values of the batch together exceed the maximum update size; kv import splits larger input")

// export responds with one page of the keys that begin with the prefix parameter and sort after the
// after parameter. The daemon keeps no state between pages, so a client may be arbitrarily slow.
func (h *handler) export(w http.ResponseWriter, r *http.Request) {
	query, err := parseQuery(r, "prefix", "after")
	pageBytes := 0
	if err == nil {
		pageBytes, err = parsePageBytes(r)
	}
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
	if pageBytes > 0 && h.sizedPages.tryAcquire(1) {
		defer h.sizedPages.release(1)
	} else {
		pageBytes = api.ExportPageBytes
	}
	var page []byte
	last, count := query.Get("after"), 0
	for key := range h.entriesAfter(query.Get("prefix"), last, false) {
		if len(page) >= pageBytes {
			setNextAfter(w.Header(), last)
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

// importBatch writes the entries in the body. Without api.PartialHeader, it writes either all or none.
func (h *handler) importBatch(w http.ResponseWriter, r *http.Request) {
	partialAfter, err := parsePartialAfter(r)
	if err != nil {
		api.WriteError(w, http.StatusBadRequest, err.Error())
		return
	}
	if !h.awaitCatchUp(w, r) { // otherwise the writes could be older than those that they should override
		return
	}
	held := claim{budget: &h.valueBytes}
	defer held.release()
	body := &claimingReader{body: limitBody(w, r, api.MaxBatchBytes), claim: &held, weight: 1}
	maxKeys := api.MaxBatch
	if partialAfter > 0 {
		maxKeys = api.MaxPartial
		body.weight = 2 // many small entries take more memory than their text
	}
	var entries []keyio.Entry
	for e, err := range keyio.NewReader(body).All() {
		switch {
		case body.refused:
			writeUnavailable(w, busyRetry, tooManyBytes)
			return
		case errors.As(err, new(*http.MaxBytesError)), err == nil && len(entries) == maxKeys:
			api.WriteError(w, http.StatusRequestEntityTooLarge, fmt.Sprintf("a batch may have at most %d keys and %d bytes; kv import splits larger input", maxKeys, api.MaxBatchBytes))
			return
		case errors.Is(err, os.ErrDeadlineExceeded):
			writeTooSlow(w)
			return
		case err != nil:
			api.WriteError(w, http.StatusBadRequest, err.Error())
			return
		}
		entries = append(entries, e)
	}
	h.write(w, r, "", func(ctx context.Context) (err error) {
		var count, expired int
		if partialAfter > 0 {
			limit := min(partialAfter, h.writeTimeout/2) // leave time for confirmation
			count, expired, err = h.writeBatches(ctx, entries, limit)
			w.Header().Set(api.CountHeader, strconv.Itoa(count))
		} else {
			expired, err = h.writeBatch(ctx, entries)
		}
		if expired > 0 {
			w.Header().Set(api.ExpiredHeader, strconv.Itoa(expired))
		}
		return err
	})
}

// parsePartialAfter returns the duration in api.PartialHeader, or 0 if the request has none.
func parsePartialAfter(r *http.Request) (time.Duration, error) {
	text := r.Header.Get(api.PartialHeader)
	if text == "" {
		return 0, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return 0, fmt.Errorf("%s: want a positive duration, such as 2s, got %.64q", api.PartialHeader, text)
	}
	return d, nil
}

// writeBatches writes entries in order, one batch at a time. After the first batch, it stops once
// limit has passed. It returns the number of entries that it processed, and how many of those had expired.
//
// Only the refusal of the first batch is an error. The client learns the cause of a later refusal
// when it sends the remaining entries, so a refused request has never written anything.
func (h *handler) writeBatches(ctx context.Context, entries []keyio.Entry, limit time.Duration) (count, expired int, err error) {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		batch := keyio.FirstBatch(entries[count:])
		first := count == 0
		batchCtx := limited
		if first {
			batchCtx = ctx
		}
		skipped, err := h.writeBatch(batchCtx, batch)
		refused := err != nil && !errors.Is(err, gossip.ErrNotDurable)
		outOfTime := err != nil && limited.Err() != nil
		if first && refused {
			return 0, 0, err
		}
		if !first && (refused || outOfTime) {
			return count, expired, nil
		}
		count += len(batch)
		expired += skipped
		if err != nil || count == len(entries) || limited.Err() != nil {
			return count, expired, err
		}
	}
}

// writeBatch writes a batch in one edit, and returns the number of entries that it skipped because
// they had expired.
func (h *handler) writeBatch(ctx context.Context, batch []keyio.Entry) (expired int, err error) {
	err = h.keys.Edit(ctx, func(edit *model.MapEdit[[]byte]) error {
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
	if errors.Is(err, gossip.ErrTooLarge) && len(batch) > 1 {
		err = errBatchTooLarge
	}
	return expired, err
}
