package api

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"
)

func TestWriteError(t *testing.T) {
	w := httptest.NewRecorder()
	WriteError(w, http.StatusTeapot, `<"a">`)
	const want = `{"error":"<\"a\">"}` + "\n"
	if w.Code != http.StatusTeapot || w.Body.String() != want || w.Header().Get("Content-Length") != strconv.Itoa(len(want)) {
		t.Errorf("got %d, %v, %q; want 418, the length, and %q", w.Code, w.Header(), w.Body, want)
	}
}
