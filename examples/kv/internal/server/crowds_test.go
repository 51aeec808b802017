//go:build long || race

package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/keyio"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
)

// filledHandler returns a handler with count unsorted keys of five digits, whose values have size bytes.
func filledHandler(t *testing.T, count, size int) *handler {
	t.Helper()
	node, keys := kvtest.StartMemoryNode(t, gossip.SpaceConfig{})
	h := newHandler(Config{Node: node, Keys: keys, Metrics: prometheus.NewRegistry(), Log: slog.New(slog.DiscardHandler), Heartbeat: time.Hour})
	t.Cleanup(h.beginShutdown)

	var entries []keyio.Entry
	for i := range count {
		entries = append(entries, keyio.Entry{Key: fmt.Sprintf("%05d", i*7919%count), Value: make([]byte, size)})
	}
	if n, _, err := h.writeBatches(t.Context(), entries, time.Hour); n != count {
		t.Fatalf("wrote %d of %d keys: %v", n, count, err)
	}
	return h
}

// call serves a request in a synctest bubble. A watch ends after a second.
func call(h *handler, request string, body io.Reader) *httptest.ResponseRecorder {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	method, path, _ := strings.Cut(request, " ")
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(ctx, method, path, body))
	return w
}

// allocatedBy returns the bytes that the process allocates while f runs.
func allocatedBy(f func()) int {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return int(after.TotalAlloc - before.TotalAlloc)
}

// Callers that each ask for little allocate little, although they find many unsorted keys.
func TestCrowdsShareWork(t *testing.T) {
	const callers, keys, maxEach = 200, 20_000, 64 << 10
	for _, request := range []string{
		"GET /v1/kv/00001", "PUT /v1/kv/k", "DELETE /v1/kv/00001", "GET /v1/status", "GET /readyz?verbose",
		"GET /v1/kv?prefix=0001", "GET /v1/kv?after=19990", "GET /v1/kv?limit=10&keys-only",
		"GET /v1/export?after=19990", "GET /v1/watch?prefix=0001&state-end",
	} {
		synctest.Test(t, func(t *testing.T) {
			h := filledHandler(t, keys, 10)
			total := allocatedBy(func() {
				var crowd sync.WaitGroup
				for range callers {
					crowd.Go(func() {
						if w := call(h, request, nil); w.Code/100 != 2 {
							t.Errorf("%s: got %d %s, want success", request, w.Code, w.Body)
						}
					})
				}
				crowd.Wait()
			})
			if each := total / callers; each > maxEach {
				t.Errorf("%s: each caller allocated %d bytes, want at most %d", request, each, maxEach)
			}
		})
	}
}

// openStreams starts n streams, and returns their cursors and a count of those that were cut off.
func openStreams(t *testing.T, h *handler, n int, prefix string) (cursors []*cursor, cut *atomic.Int64) {
	t.Helper()
	cut = new(atomic.Int64)
	for range n {
		cur, err := h.streams.create(streamConfig{prefix: prefix}, func() { cut.Add(1) })
		if err != nil {
			t.Fatal(err)
		}
		cursors = append(cursors, cur)
	}
	synctest.Wait()
	return cursors, cut
}

// Each watch gets a copy of a value from the map, but only one encodes it.
func TestWatchesShareEncoding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const watches, size = 200, 100_000
		h := filledHandler(t, 1, size)
		openStreams(t, h, 1, "")
		if each := allocatedBy(func() { openStreams(t, h, watches, "") }) / watches; each > 2*size {
			t.Errorf("each watch allocated %d bytes, want at most %d", each, 2*size)
		}
	})
}

func TestEventCacheDistinguishesChanges(t *testing.T) {
	var cache eventCache
	for _, c := range []change{{}, {StateEnd: true}, {Deleted: true}, {Key: "k"}, {Value: []byte("v")}, {Time: 1 << 40}} {
		if got, want := cache.encode(c), encodeEvent(c); got != want {
			t.Errorf("%+v: got %q, want %q", c, got.text, want.text)
		}
	}
}

func TestMaxWatches(t *testing.T) {
	t.Parallel()
	cfg := newConfig(t, gossip.Config{})
	cfg.MaxWatches = 1
	base, _ := serveConfig(t, cfg)
	kvtest.OpenWatch(t, base, "", "")
	kvtest.WantError(t, "GET", base+"/v1/watch", nil, 503)

	for files, want := range map[int]int{256: 256, 1024: 336, 8192: 5000, 65536: 5000} {
		if got := connLimitsFor(files).defaultWatches(); got != want {
			t.Errorf("with %d files, the default is %d watches, want %d", files, got, want)
		}
	}
}

// With few connected watches, disconnected ones don't reduce the events that are kept for resuming.
func TestDetachedWatchesAreNoCrowd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := filledHandler(t, 10, 10_000)
		gone, _ := openStreams(t, h, 100, "none")
		for _, cur := range gone {
			h.streams.release(cur)
		}
		openStreams(t, h, 200, "none")

		cursors, _ := openStreams(t, h, 1, "")
		for range 10 {
			cursors[0].next(nil)
			synctest.Wait()
		}
		if h.streams.resume(cursors[0].stream.token+"-1", streamConfig{}, func() {}) == nil {
			t.Error("a watch cannot resume after the first of its ten events")
		}
	})
}

// Only low memory ends watches. Those that have stalled longest go first, and idle ones stay.
func TestLowMemoryDropsStalledWatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := filledHandler(t, 100, 1)
		var isLow atomic.Bool
		h.streams.pressure.isLow = isLow.Load
		_, idleCut := openStreams(t, h, fewStreams-10, "none")
		slow, slowCut := openStreams(t, h, 10, "")
		_, stalledCut := openStreams(t, h, 20, "")
		time.Sleep(time.Second)
		if n := stalledCut.Load(); n != 0 {
			t.Fatalf("%d watches were cut off with enough memory", n)
		}

		for _, cur := range slow {
			cur.next(nil)
		}
		isLow.Store(true)
		time.Sleep(time.Second)
		if got := fmt.Sprint(idleCut.Load(), slowCut.Load(), stalledCut.Load()); got != "0 0 20" {
			t.Errorf("idle, slow, and stalled watches that were cut off: %s, want 0 0 20", got)
		}
		if _, err := h.streams.create(streamConfig{}, func() {}); !errors.Is(err, errLowMemory) {
			t.Errorf("another watch: got %v, want %v", err, errLowMemory)
		}

		isLow.Store(false)
		openStreams(t, h, 1, "")
	})
}

// A large value ends extra watches at once, without time for a periodic check.
func TestLowMemoryAndLargeValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := filledHandler(t, 100, 1)
		var isLow atomic.Bool
		h.streams.pressure.isLow = isLow.Load
		_, firstCut := openStreams(t, h, fewStreams, "k")
		_, extraCut := openStreams(t, h, 10, "k")

		isLow.Store(true)
		for range 2 {
			call(h, "PUT /v1/kv/k", bytes.NewReader(make([]byte, 50_000)))
			synctest.Wait()
		}
		if err := h.streams.count(fewStreams, 0); err != nil || firstCut.Load() != 0 || extraCut.Load() != 10 {
			t.Errorf("cut off %d early and %d extra watches, want 0 and 10: %v", firstCut.Load(), extraCut.Load(), err)
		}
	})
}

// Paused uploads hold only what they have sent, and even a full budget admits small requests.
func TestPausedUploads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := filledHandler(t, 1, api.MaxValue)
		check := func(request, body string, want int) {
			t.Helper()
			if w := call(h, request, strings.NewReader(body)); w.Code != want {
				t.Errorf("%s with %d bytes: got %d %.80q, want %d", request, len(body), w.Code, w.Body, want)
			}
		}
		paused, resume := io.Pipe()
		pause := func(request string, uploads, sent int) {
			for range uploads {
				go call(h, request, io.MultiReader(bytes.NewReader(bytes.Repeat([]byte(" "), sent)), paused))
				synctest.Wait()
			}
		}
		pause("POST /v1/import", 64, 10)
		pause("PUT /v1/kv/k", 512, 10)
		check("GET /v1/kv/00000", "", 200)

		const others = maxBytesInFlight - reservedBytes - 100_000
		h.valueBytes.used.Add(others)
		pause("PUT /v1/kv/k", 30, 5000)
		const line = `{"key":"refused","text":"v"}` + "\n"
		check("POST /v1/import", strings.Repeat(line, 900), 503)
		check("PUT /v1/kv/refused", strings.Repeat(line, 900), 503)
		check("GET /v1/kv/refused", "", 404)
		check("PUT /v1/kv/small", strings.Repeat("v", smallBytes), 204)
		check("GET /v1/kv/small", "", 200)

		resume.CloseWithError(io.ErrUnexpectedEOF)
		synctest.Wait()
		if held := h.valueBytes.used.Load() - others; held != 0 {
			t.Errorf("%d bytes are still claimed, want 0", held)
		}
	})
}

func TestOversizedImportNamesBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var body []byte
		for i := range 300 {
			body = keyio.Entry{Key: fmt.Sprint(i), Value: make([]byte, 4000)}.Append(body)
		}
		w := call(filledHandler(t, 0, 0), "POST /v1/import", bytes.NewReader(body))
		if w.Code != http.StatusRequestEntityTooLarge || !strings.Contains(w.Body.String(), "of the batch") {
			t.Errorf("got %d %s, want 413 and an error about the batch", w.Code, w.Body)
		}
	})
}

// The map skips its copy of a value only if the compiler sees that the loop does not use it.
func TestKeysOnlyCopiesNoValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const keys, size = 100, 100_000
		h := filledHandler(t, keys, size)
		for _, query := range []string{"", "&after=0", "&limit=1000"} {
			request := "GET /v1/kv?keys-only" + query
			if got := allocatedBy(func() { call(h, request, nil) }); got > keys*size/10 {
				t.Errorf("%s allocated %d bytes, want at most %d", request, got, keys*size/10)
			}
		}
	})
}

// A listing without a limit must not show a write that was made after it began.
func TestListingAfterKeyIsSnapshot(t *testing.T) {
	const keys = 5000
	for _, skipped := range []int{10, keys - 500} {
		synctest.Test(t, func(t *testing.T) {
			h := filledHandler(t, keys, 100)
			listed := 0
			for range h.snapshot("", fmt.Sprintf("%05d", skipped-1), true) {
				if listed == 0 {
					call(h, "DELETE /v1/kv/04999", nil)
				}
				listed++
			}
			if listed != keys-skipped || h.keys.Len() != keys-1 {
				t.Errorf("listed %d keys and left %d, want %d and %d", listed, h.keys.Len(), keys-skipped, keys-1)
			}
		})
	}
}

// The reserve for small requests takes no room from large ones.
func TestLargeValuesGetFullBudget(t *testing.T) {
	held := claim{budget: &semaphore{limit: maxBytesInFlight}}
	if !held.grow(256 << 20) {
		t.Error("256 MiB of large values do not fit")
	}
}
