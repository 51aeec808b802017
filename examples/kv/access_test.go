package main

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func save(t *testing.T, name, text string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// openPolicy opens a new access file with the given contents.
func openPolicy(t *testing.T, text string, cas func() (*x509.CertPool, error)) *access {
	t.Helper()
	name := filepath.Join(t.TempDir(), "access")
	save(t, name, text)
	a, err := openAccess(name, cas, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// headerRole returns the role of a new request with the given Authorization header.
func headerRole(a *access, header string) role {
	r := httptest.NewRequest(http.MethodGet, "/v1/kv", http.NoBody)
	r.Header.Set("Authorization", header)
	have, _ := a.roleOf(credentialsOf(r), 0)
	return have
}

func TestAuthorizationHeader(t *testing.T) {
	a := openPolicy(t, "read token a\nwrite token \"b\"", nil)
	for header, want := range map[string]role{
		"Bearer a": roleRead, "bearer a": roleRead, "BEARER   a": roleRead, "Bearer b": roleWrite, `Bearer "b"`: roleWrite,
		"": roleNone, "Bearer": roleNone, "Bearer ": roleNone, "Bearer A": roleNone, "Basic a": roleNone, "a": roleNone,
	} {
		if got := headerRole(a, header); got != want {
			t.Errorf("Authorization: %s has role %d, want %d", header, got, want)
		}
	}
}

// Each change applies to the next request, even if the modification time stays the same.
func TestReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := openPolicy(t, "", nil)
		for _, tt := range []struct {
			text string
			a, b role
			err  string
		}{
			{"", roleNone, roleNone, ""},
			{"write token a\nread token b", roleWrite, roleRead, ""},
			{"read token a\nwrite token b", roleRead, roleWrite, ""},
			{"write token b\nwrit token c", roleNone, roleWrite, "line 2"},
			{"write token a", roleWrite, roleNone, ""},
			{"# write token a", roleNone, roleNone, ""},
			{"write token a", roleWrite, roleNone, ""},
			{"write token a\n\x00", roleNone, roleNone, "line 2"},
			{"write token a", roleWrite, roleNone, ""},
			{"", roleNone, roleNone, ""},
		} {
			save(t, a.name, tt.text)
			if err := os.Chtimes(a.name, time.Now(), time.Unix(1e9, 0)); err != nil {
				t.Fatal(err)
			}
			gotA, gotB := headerRole(a, "Bearer a"), headerRole(a, "Bearer b")
			if err := a.reload(); gotA != tt.a || gotB != tt.b || !errorHas(err, tt.err) {
				t.Errorf("%q: roles %d and %d, error %v; want %d, %d, %q", tt.text, gotA, gotB, err, tt.a, tt.b, tt.err)
			}
		}
	})
}

func TestAccessFileDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := openPolicy(t, "read token a", nil)
		check := func(want role, wantErr string) {
			t.Helper()
			if got, err := headerRole(a, "Bearer a"), a.reload(); got != want || !errorHas(err, wantErr) {
				t.Errorf("role %d, error %v; want %d, %q", got, err, want, wantErr)
			}
		}
		if err := os.Remove(a.name); err != nil {
			t.Fatal(err)
		}
		check(roleRead, "the previous rules apply")
		time.Sleep(unreadableGrace)
		check(roleNone, "all clients are denied")
		save(t, a.name, "read token a")
		check(roleRead, "")
	})
}

// A request that arrives while the file is being rewritten in place is not denied.
func TestAccessFileRewritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := openPolicy(t, "read token a", nil)
		save(t, a.name, "")
		got := make(chan role)
		go func() { got <- headerRole(a, "Bearer a") }()
		synctest.Wait()
		save(t, a.name, "write token a")
		if have := <-got; have != roleWrite {
			t.Errorf("role %d, want %d", have, roleWrite)
		}
	})
}

// An expired certificate stops counting on an open connection, and a token on it still counts.
func TestClientCertificateExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ca := gossiptest.NewAuthority()
		a := openPolicy(t, "write cert amy\nread token a", func() (*x509.CertPool, error) { return ca.Pool(), nil })
		r := httptest.NewRequestWithContext(connContext(t.Context(), new(clientConn)), http.MethodPut, "/v1/kv/k", http.NoBody)
		r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{ca.Issue(time.Now().Add(time.Minute), "Amy").Leaf}}
		check := func(want int, connection string) {
			t.Helper()
			w := httptest.NewRecorder()
			a.guard(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})).ServeHTTP(w, r)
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
