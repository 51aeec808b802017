package access

import (
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func TestMain(m *testing.M) {
	flag.Set("test.parallel", "8") // the tests mostly wait for the next check of a role
	m.Run()
}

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
				p, returned := openPolicy(t, "write token a", nil), make(chan struct{})
				server := httptest.NewUnstartedServer(p.Guard(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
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
					t.Fatalf("got %s over %s, want 200 over HTTP/%d", resp.Status, resp.Proto, version)
				}
				kvtest.WriteFile(t, p.name, tt.after)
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
		p := openPolicy(t, "write token a\nread token b", nil)
		r := httptest.NewRequest(http.MethodGet, "/v1/watch", http.NoBody)
		r.Header.Set("Authorization", "Bearer a")
		w := httptest.NewRecorder()
		p.Guard(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			kvtest.WriteFile(t, p.name, "raed token b\nread token a")
			time.Sleep(time.Minute)
			fmt.Fprint(w, r.Context().Err())
		})).ServeHTTP(w, r)
		if got := w.Body.String(); got != "<nil>" {
			t.Errorf("response %q, want <nil>", got)
		}
	})
}

// An expired certificate stops counting on an open connection, and a token on it still counts.
func TestClientCertificateExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := gossiptest.NewAuthority()
		p := openPolicy(t, "write cert amy\nread token a", func() (*x509.CertPool, error) { return ca.Pool(), nil })
		r := httptest.NewRequestWithContext(ConnContext(t.Context()), http.MethodPut, "/v1/kv/k", http.NoBody)
		r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{ca.Issue(time.Now().Add(time.Minute), "Amy").Leaf}}
		check := func(want int, connection string) {
			t.Helper()
			w := httptest.NewRecorder()
			p.Guard(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, r)
			if w.Code != want || w.Header().Get("Connection") != connection {
				t.Errorf("got %d %v %s, want %d and Connection: %s", w.Code, w.Header(), w.Body, want, connection)
			}
		}
		check(http.StatusOK, "")
		time.Sleep(time.Minute + recheckInterval)
		check(http.StatusUnauthorized, "close")
		r.Header.Set("Authorization", "Bearer a")
		check(http.StatusForbidden, "close")
	})
}
