package server

import (
	"bytes"
	"errors"
	"flag"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

var writeExport = flag.String("write-export", "", "record an export in the new file testdata/NAME.jsonl")

// exported is the content of the recorded exports. They are written and read in virtual time, which
// starts on January 1, 2000, so they never expire.
var exported = []struct {
	key, value string
	expires    time.Time
}{
	{key: "plain", value: "text"},
	{key: "empty"},
	{key: "binary", value: "\x00\x01\xfe\xff"},
	{key: "escapes", value: "\"\\\t\r\n<&>\u2028\u202e\ufeff"},
	{key: "/a//../b c?d=%2F#", value: "path"},
	{key: "héllo/世界", value: "\U0001f600"},
	{key: "\"two\"\r\nlines", value: "escaped key"},
	{key: "\x00\xff", value: "binary key"},
	{key: "\ufffd", value: "replacement character"},
	{"ttl/text", "soon", time.Date(2000, 1, 2, 3, 4, 5, 678e6, time.UTC)},
	{"ttl/binary", "\x80", time.Date(2009, 1, 1, 0, 0, 0, 0, time.UTC)},
}

// The current code imports the exports that earlier releases wrote.
func TestExportsOfReleases(t *testing.T) {
	// The race detector can crash if a bubble has several processors (https://go.dev/issue/78156).
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	if *writeExport != "" {
		synctest.Test(t, recordExport)
	}
	for _, name := range []string{"export-d4e7f7d0", "export-1d742eda", "export-31e2fee4", "export-9502752a", "export-f4a2bcfa", "export-a0397c6b", "export-6efe84a0", "export-10950892", "export-0886de07", "export-728828c9", "export-3038a91f"} {
		export, err := os.ReadFile(filepath.Join("testdata", name+".jsonl"))
		if err != nil {
			t.Fatal(err)
		}
		synctest.Test(t, func(t *testing.T) {
			h := newVirtualHandler(t)
			time.Sleep(time.Hour) // a later import must not extend the TTLs
			mustServe(t, h, "POST", "/v1/import", export)
			if got := h.keys.Len(); got != len(exported) {
				t.Errorf("%s has %d keys, want %d", name, got, len(exported))
			}
			for _, want := range exported {
				if value, expires, ok := h.keys.GetWithExpiry(want.key); !ok || string(value) != want.value || !expires.Equal(want.expires) {
					t.Errorf("%s: %q = %q, %v, %t; want %q, %v", name, want.key, value, expires, ok, want.value, want.expires)
				}
			}
		})
	}
}

func recordExport(t *testing.T) {
	h := newVirtualHandler(t)
	for _, e := range exported {
		var ttl time.Duration
		if !e.expires.IsZero() {
			time.Sleep(time.Second) // only the first write in a millisecond has an exact expiry time
			ttl = time.Until(e.expires)
		}
		if err := h.keys.Edit(t.Context(), func(edit *model.MapEdit[[]byte]) error { return edit.SetTTL(e.key, []byte(e.value), ttl) }); err != nil {
			t.Fatal(err)
		}
	}
	export := mustServe(t, h, "GET", "/v1/export", nil)
	file, err := os.OpenFile(filepath.Join("testdata", *writeExport+".jsonl"), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	_, err = file.Write(export)
	if err := errors.Join(err, file.Close()); err != nil {
		t.Fatal(err)
	}
}

// newVirtualHandler returns the handler of a node without sockets, for use in virtual time.
func newVirtualHandler(t *testing.T) *handler {
	t.Helper()
	node, keys := gossiptest.Start(t, "a").Node("a"), new(model.Map[[]byte])
	if err := node.Attach(api.Space, keys); err != nil {
		t.Fatal(err)
	}
	h := newHandler(Config{Node: node, Keys: keys, Metrics: prometheus.NewRegistry(), Log: slog.New(slog.DiscardHandler)})
	t.Cleanup(h.beginShutdown)
	return h
}

// mustServe returns the body of the response to a request, which must succeed.
func mustServe(t *testing.T, h http.Handler, method, path string, body []byte) []byte {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, "http://localhost"+path, bytes.NewReader(body)))
	if w.Code/100 != 2 {
		t.Fatalf("%s %s = %d %s, want success", method, path, w.Code, w.Body)
	}
	return w.Body.Bytes()
}
