package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/keyio"
)

// maxConcurrency limits concurrent requests to an older daemon, which needs one request per key.
const maxConcurrency = 64

// batchWriter writes batches of entries to a daemon in order, and counts the outcomes.
type batchWriter struct {
	caller   *caller
	progress *progress
	legacy   bool // the daemon lacks POST /v1/import

	written int64
	expired int64
	unknown int64 // entries that got no response, and so may have been written
}

// write writes a batch up to the first entry that the daemon refuses.
func (b *batchWriter) write(ctx context.Context, batch []keyio.Entry) error {
	if b.legacy {
		return b.writeEach(ctx, batch)
	}
	var body []byte
	for _, e := range batch {
		body = e.Append(body)
	}
	var header http.Header
	err := b.caller.retry(ctx, b.progress, func() error {
		return b.caller.request(ctx, http.MethodPost, "/v1/import?"+b.query().Encode(), body, func(r *response) error {
			header = r.header
			return nil
		})
	})
	switch statusOf(err) {
	case http.StatusNotFound:
		b.legacy = true
		return b.writeEach(ctx, batch)
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusInsufficientStorage:
		if half := len(batch) / 2; half > 0 { // nothing was written; split the batch to find the entry that was refused
			if err := b.write(ctx, batch[:half]); err != nil {
				return err
			}
			return b.write(ctx, batch[half:])
		}
	}
	if refusal, ok := errors.AsType[*statusError](err); ok {
		header = refusal.header
	}
	expired, _ := strconv.Atoi(header.Get(api.ExpiredHeader))
	return b.record(batch, expired, err)
}

// writeEach writes a batch with one request for each entry. Requests for different keys run
// concurrently, so that they share disk syncs.
func (b *batchWriter) writeEach(ctx context.Context, batch []keyio.Entry) error {
	for len(batch) > 0 {
		var (
			writers sync.WaitGroup
			errs    [maxConcurrency]error
			expired [maxConcurrency]int
		)
		keys := make(map[string]bool)
		for i, e := range batch[:min(len(batch), maxConcurrency)] {
			if keys[e.Key] {
				break
			}
			keys[e.Key] = true
			writers.Go(func() {
				errs[i] = b.caller.retry(ctx, b.progress, func() error {
					ttl, ok := e.Remaining(time.Now())
					if !ok {
						expired[i] = 1
						return nil
					}
					return b.put(ctx, e, ttl)
				})
			})
		}
		writers.Wait()
		var err error
		for i := range len(keys) {
			err = cmp.Or(err, b.record(batch[i:i+1], expired[i], errs[i]))
		}
		if err != nil {
			return err
		}
		batch = batch[len(keys):]
	}
	return nil
}

func (b *batchWriter) put(ctx context.Context, e keyio.Entry, ttl time.Duration) error {
	query := b.query()
	if ttl > 0 {
		query.Set("ttl", min(max(ttl, api.MinTTL), api.MaxTTL).String())
	}
	return b.caller.request(ctx, http.MethodPut, "/v1/kv/"+url.PathEscape(e.Key)+"?"+query.Encode(), e.Value, nil)
}

func (b *batchWriter) query() url.Values {
	if b.caller.confirm == "" {
		return url.Values{}
	}
	return url.Values{"confirm": {b.caller.confirm}}
}

// record counts the outcome of one request, and adds the position in the input to its error.
func (b *batchWriter) record(sent []keyio.Entry, expired int, err error) error {
	refusal, _ := errors.AsType[*statusError](err)
	switch {
	case err == nil, refusal != nil && refusal.written:
		b.written += int64(len(sent) - expired)
		b.expired += int64(expired)
		b.progress.done.Add(int64(len(sent) - expired))
	case errors.Is(err, errMaybeWritten), refusal != nil && refusal.foreign && refusal.status >= 500:
		b.unknown += int64(len(sent))
	}
	switch first, last := sent[0], sent[len(sent)-1]; {
	case err == nil:
		return nil
	case first.Line == 0:
		return fmt.Errorf("key %q: %w", first.Key, err)
	case first.Line == last.Line:
		return fmt.Errorf("line %d: %w", first.Line, err)
	default:
		return fmt.Errorf("lines %d to %d: %w", first.Line, last.Line, err)
	}
}
