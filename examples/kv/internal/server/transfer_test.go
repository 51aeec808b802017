package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/api"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/keyio"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
)

func TestPageBytes(t *testing.T) {
	t.Parallel()
	base, h := serve(t)
	for i := range 10 {
		kvtest.Do(t, "PUT", fmt.Sprint(base, "/v1/kv/", i), make([]byte, api.MaxValue))
	}
	check := func(size string, wantCode int, wantAfter string) {
		t.Helper()
		for _, request := range []string{"GET /v1/kv?limit=1", "GET /v1/export"} {
			code, header := send(t, base, request, api.PageBytesHeader, size)
			if after := header.Get("X-Next-After"); code != wantCode || after != wantAfter {
				t.Errorf("%s for %q bytes = %d, up to %q; want %d, %q", request, size, code, after, wantCode, wantAfter)
			}
		}
	}
	h.sizedPages.tryAcquire(maxSizedPages)
	check("1000000", 200, "0")
	h.sizedPages.release(maxSizedPages)
	check("1000000", 200, "1")
	check("1000000000", 200, "5")
	check("1", 200, "0")
	check("", 200, "0")
	check("0", 400, "")
	check("many", 400, "")
}

func TestPartialImport(t *testing.T) {
	t.Parallel()
	base, _ := serve(t)
	for _, tt := range []struct {
		after   string
		entries int
		code    int
		count   string
	}{
		{"1h", 0, 204, "0"},
		{"1h", 2500, 204, "2500"},
		{"1h", api.MaxPartial + 1, 413, ""},
		{"", api.MaxBatch + 1, 413, ""},
		{"0s", 1, 400, ""},
		{"soon", 1, 400, ""},
	} {
		body := strings.Repeat(`{"key":"k","text":""}`+"\n", tt.entries)
		code, _, header := kvtest.Do(t, "POST", base+"/v1/import", []byte(body), api.PartialHeader, tt.after)
		if count := header.Get(api.CountHeader); code != tt.code || count != tt.count {
			t.Errorf("%+v: got status %d and count %q", tt, code, count)
		}
	}
}

// A partial import that is out of time still writes its first batch.
func TestPartialImportOutOfTime(t *testing.T) {
	t.Parallel()
	_, h := serve(t)
	entries := make([]keyio.Entry, 2*api.MaxBatch)
	for i := range entries {
		entries[i].Key = fmt.Sprint(i)
	}
	count, _, err := h.writeBatches(t.Context(), entries, 0)
	if err != nil || count != api.MaxBatch || h.keys.Len() != count {
		t.Errorf("got count %d, %v, and %d keys; want %d", count, err, h.keys.Len(), api.MaxBatch)
	}
}
