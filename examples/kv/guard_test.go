package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// A request is cut off when its client loses the role, whatever its handler is waiting for.
func TestRevocationCutsOffRequests(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, method, after string
		block               http.HandlerFunc
	}{
		{"waiting", http.MethodGet, "", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }},
		{"slow upload", http.MethodPut, "read token a", func(_ http.ResponseWriter, r *http.Request) { io.Copy(io.Discard, r.Body) }},
		{"slow download", http.MethodGet, "write token b", func(w http.ResponseWriter, _ *http.Request) {
			for chunk := make([]byte, 64<<10); ; {
				if _, err := w.Write(chunk); err != nil {
					return
				}
			}
		}},
	} {
		for _, version := range []int{1, 2} {
			t.Run(fmt.Sprintf("%s over HTTP%d", tt.name, version), func(t *testing.T) {
				t.Parallel()
				a, returned := openPolicy(t, "write token a", nil), make(chan struct{})
				server := httptest.NewUnstartedServer(a.guard(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					defer close(returned)
					rc := http.NewResponseController(w)
					rc.EnableFullDuplex()
					rc.Flush()
					tt.block(w, r)
				})))
				server.EnableHTTP2 = version == 2
				server.StartTLS()
				defer server.Close()
				defer server.CloseClientConnections()

				var body io.Reader
				if tt.method == http.MethodPut {
					endless, w := io.Pipe()
					defer w.Close()
					body = endless
				}
				req, err := http.NewRequestWithContext(t.Context(), tt.method, server.URL, body)
				if err != nil {
					t.Fatal(err)
				}
				req.Header.Set("Authorization", "Bearer a")
				resp, err := server.Client().Do(req)
				if err != nil {
					t.Fatal(err)
				}
				defer resp.Body.Close()
				if resp.StatusCode != http.StatusOK || resp.ProtoMajor != version {
					t.Fatalf("got %s over %s", resp.Status, resp.Proto)
				}
				save(t, a.name, tt.after)
				select {
				case <-returned:
				case <-time.After(gossiptest.Timeout):
					t.Fatal("the handler is still running")
				}
				if _, err := io.Copy(io.Discard, resp.Body); err == nil {
					t.Error("the response ended as if it were complete")
				}
			})
		}
	}
}

// A request continues if its client keeps a sufficient role, even if another client's line is
// invalid.
func TestReloadSparesOtherRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := openPolicy(t, "write token a\nread token b", nil)
		r := httptest.NewRequest(http.MethodGet, "/v1/watch", http.NoBody)
		r.Header.Set("Authorization", "Bearer a")
		w := httptest.NewRecorder()
		a.guard(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			save(t, a.name, "raed token b\nread token a")
			time.Sleep(time.Minute)
			fmt.Fprint(w, r.Context().Err())
		})).ServeHTTP(w, r)
		if got := w.Body.String(); got != "<nil>" {
			t.Errorf("response %q, want <nil>", got)
		}
	})
}
