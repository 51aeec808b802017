package main

import (
	"net/http"
	"strings"
	"testing"
)

// The daemon serves the debug page and all routes that the page uses.
func TestDebugPage(t *testing.T) {
	t.Parallel()
	base, _ := serveAPI(t)
	if status, body, _ := call(t, http.MethodPut, base+"/v1/kv/k", []byte("blue")); status != http.StatusNoContent {
		t.Fatalf("PUT: %d %s", status, body)
	}
	for path, want := range map[string]string{
		"/":                                     "<title>Cluster</title>",
		"/page.js":                              "fetch(",
		"/page.css":                             "color-scheme",
		"/nodes":                                `"self":"alone"`,
		"/explain?space=" + space + "&key=k":    `"cause":"shown"`,
		"/spaces/" + space + "?writers=true":    `{"name":"k","value":"blue","writer":"alone"`,
		"/explain?space=" + space + "&key=none": `"cause":"unwritten"`,
	} {
		if status, body, _ := call(t, http.MethodGet, base+path, nil); status != http.StatusOK || !strings.Contains(string(body), want) {
			t.Errorf("%s: %d %s, want %s", path, status, body, want)
		}
	}
}
