//go:build long || race

package e2e

import (
	"bufio"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// certifiedHTTP is the -http of a daemon that serves HTTPS: test certificates are valid for this
// host.
const certifiedHTTP = "127.0.0.1:0"

// Daemons with certificates replicate, serve HTTPS, and enforce an -access file that changes.
func TestTLSAndAccess(t *testing.T) {
	t.Parallel()
	ca, dir := gossiptest.NewAuthority(), t.TempDir()
	files := func(name string) gossip.TLSFiles {
		f, err := ca.Write(dir, name, ca.Issue(time.Now().Add(time.Hour), name))
		if err != nil {
			t.Fatal(err)
		}
		return f
	}
	access := filepath.Join(dir, "access")
	kvtest.WriteFile(t, access, "# for tests\nread token look\nwrite token change\nwrite cert deployer\nread cert *\n")
	flags := func(name string, more ...string) []string {
		f := files(name)
		return append([]string{"-tls-cert", f.Cert, "-tls-key", f.Key, "-tls-ca", f.CA, "-access", access, "-http", certifiedHTTP}, more...)
	}
	a := startDaemon(t, "a", flags("a")...)
	b := startDaemon(t, "b", flags("b", "-join", a.gossip)...)
	trust := "KV_TLS_CA=" + filepath.Join(dir, "ca.pem")
	certEnv := func(name string) []string {
		f := files(name)
		return []string{trust, "KV_TLS_CERT=" + f.Cert, "KV_TLS_KEY=" + f.Key}
	}
	run := func(p *process, env []string, args ...string) string {
		t.Helper()
		cmd := kvCommand(t, p.http, args...)
		cmd.Env = append(cmd.Env, env...)
		out, _ := cmd.CombinedOutput() // the output includes any error
		return string(out)
	}
	for _, tt := range []struct {
		env  []string
		args string
		want string
	}{
		{[]string{trust, "KV_TOKEN=change"}, "put k v1", ""},
		{[]string{trust, "KV_TOKEN=look"}, "get k", "v1"},
		{[]string{trust, "KV_TOKEN=look"}, "put k v2", "this client has read-only access"},
		{[]string{trust, "KV_TOKEN=guess"}, "get k", "a token or a client certificate is needed"},
		{[]string{trust}, "get k", "a token or a client certificate is needed"},
		{[]string{trust}, "get k", "set KV_TOKEN"},
		{certEnv("deployer"), "put k v3", ""},
		{certEnv("anybody"), "get k", "v3"},
		{certEnv("anybody"), "delete k", "this client has read-only access"},
		{nil, "get k", "serves HTTPS: pass its CA certificate with -tls-ca"},
	} {
		got := run(a, tt.env, strings.Fields(tt.args)...)
		if tt.want == "" && got != "" || !strings.Contains(got, tt.want) {
			t.Errorf("%s with %q: %q, want %q", tt.args, tt.env, got, tt.want)
		}
	}
	gossiptest.Eventually(t, "the write reaches b", func() error {
		if got := run(b, []string{trust, "KV_TOKEN=look"}, "get", "k"); got != "v3" {
			return fmt.Errorf("get k = %q", got)
		}
		return nil
	})
	kvtest.WriteFile(t, access, "read token another\n")
	gossiptest.Eventually(t, "the old token is rejected", func() error {
		if got := run(a, []string{trust, "KV_TOKEN=look"}, "get", "k"); !strings.Contains(got, "is needed") {
			return fmt.Errorf("get k = %q", got)
		}
		return nil
	})
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// issueCert writes the files for a new certificate to a new directory.
func issueCert(t *testing.T, ca *gossiptest.Authority, name string) gossip.TLSFiles {
	t.Helper()
	files, err := ca.Write(t.TempDir(), name, ca.Issue(time.Now().Add(time.Hour), name))
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// session is a single HTTPS connection, which unlike an http.Client never reconnects.
type session struct {
	*tls.Conn
	in    *bufio.Reader
	token string
}

func dialSession(addr string, config *tls.Config, token string) (*session, error) {
	conn, err := tls.Dial("tcp", addr, config)
	if err != nil {
		return nil, err
	}
	return &session{conn, bufio.NewReader(conn), token}, conn.SetDeadline(time.Now().Add(gossiptest.Timeout))
}

func (s *session) get(path string) (*http.Response, error) {
	if _, err := fmt.Fprintf(s, "GET %s HTTP/1.1\r\nHost: 127.0.0.1\r\nAuthorization: Bearer %s\r\n\r\n", path, s.token); err != nil {
		return nil, err
	}
	return http.ReadResponse(s.in, nil)
}

// list returns the status of a listing, or 0 if the connection fails.
func (s *session) list() int {
	resp, err := s.get("/v1/kv")
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	return resp.StatusCode
}

// Each kind of revocation reaches a watch, an idle connection, and a resumed TLS session.
func TestRevokedClientsLoseAccess(t *testing.T) {
	t.Parallel()
	for _, removed := range []string{"token", "name", "CA"} {
		t.Run(removed, func(t *testing.T) {
			t.Parallel()
			own, other := gossiptest.NewAuthority(), gossiptest.NewAuthority()
			files, access := issueCert(t, own, "a"), filepath.Join(t.TempDir(), "access")
			ownPEM := readFile(t, files.CA)
			kvtest.WriteFile(t, files.CA, ownPEM+readFile(t, issueCert(t, other, "b").CA))
			kvtest.WriteFile(t, access, "read token t\nread cert amy\n")
			p := startDaemon(t, "a", "-tls-cert", files.Cert, "-tls-key", files.Key, "-tls-ca", files.CA, "-access", access, "-http", certifiedHTTP)

			config, token := &tls.Config{RootCAs: own.Pool(), ClientSessionCache: tls.NewLRUClientSessionCache(1)}, "t"
			if removed != "token" {
				config.Certificates, token = []tls.Certificate{other.Issue(time.Now().Add(time.Hour), "amy")}, ""
			}
			open := func() *session {
				s, err := dialSession(p.http, config, token)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { s.Close() })
				if code := s.list(); code != http.StatusOK {
					t.Fatalf("status %d before the revocation, want 200", code)
				}
				return s
			}
			idle, watcher := open(), open()
			if !watcher.ConnectionState().DidResume {
				t.Fatal("the second connection did not resume the TLS session")
			}
			watch, err := watcher.get("/v1/watch")
			if err != nil || watch.StatusCode != http.StatusOK {
				t.Fatalf("watch = %v, %v; want 200", watch, err)
			}
			defer watch.Body.Close()

			switch removed {
			case "token":
				kvtest.WriteFile(t, access, "read cert amy\n")
			case "name":
				kvtest.WriteFile(t, access, "read token t\n")
			case "CA":
				kvtest.WriteFile(t, files.CA, ownPEM)
			}
			if _, err := io.Copy(io.Discard, watch.Body); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
				t.Fatalf("the watch was not cut off: %v", err)
			}
			if code := idle.list(); code != http.StatusUnauthorized {
				t.Errorf("status %d on the idle connection, want 401", code)
			}
			if s, err := dialSession(p.http, config, token); err == nil {
				defer s.Close()
				if code := s.list(); code != 0 && code != http.StatusUnauthorized {
					t.Errorf("status %d on a new connection, want 401 or a failed handshake", code)
				}
			}
		})
	}
}

// The daemon and the commands read PEM files and variables in the forms that editors leave.
func TestPEMFilesAsSaved(t *testing.T) {
	t.Parallel()
	ca := gossiptest.NewAuthority()
	server, amy, access := issueCert(t, ca, "a"), issueCert(t, ca, "amy"), filepath.Join(t.TempDir(), "access")
	der, _ := pem.Decode([]byte(readFile(t, amy.CA)))
	for _, f := range []gossip.TLSFiles{server, amy} {
		kvtest.WriteFile(t, f.Cert, kvtest.UTF16(strings.ReplaceAll(readFile(t, f.Cert), "\n", "\r\n")))
		kvtest.WriteFile(t, f.Key, "\ufeff# key\n  "+strings.ReplaceAll(readFile(t, f.Key), "\n", "\n  "))
		kvtest.WriteFile(t, f.CA, readFile(t, issueCert(t, gossiptest.NewAuthority(), "b").CA)+"\ufeff"+readFile(t, f.CA))
	}
	kvtest.WriteFile(t, access, "read cert amy\n")
	p := startDaemon(t, "a", "-tls-cert", server.Cert, "-tls-key", server.Key, "-tls-ca", server.CA, "-access", access, "-http", certifiedHTTP)
	members := func() ([]byte, error) {
		cmd := kvCommand(t, p.http, "members")
		cmd.Env = append(cmd.Env, "KV_TLS_CA="+amy.CA+"\r", `KV_TLS_CERT="`+amy.Cert+`"`, "KV_TLS_KEY= "+amy.Key)
		return cmd.CombinedOutput()
	}
	if out, err := members(); err != nil {
		t.Errorf("members: %v: %s", err, out)
	}
	kvtest.WriteFile(t, amy.CA, string(der.Bytes))
	if out, err := members(); err == nil || !strings.Contains(string(out), amy.CA+": ") || !strings.Contains(string(out), "DER") {
		t.Errorf("members with a DER file: %v, %q; want an error about a binary file", err, out)
	}
}

func TestSharedCertificate(t *testing.T) {
	t.Parallel()
	ca := gossiptest.NewAuthority()
	f, err := ca.Write(t.TempDir(), "kv", ca.Config("kv.example").Certificates[0])
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"-tls-cert", f.Cert, "-tls-key", f.Key, "-tls-ca", f.CA, "-tls-shared-name", "kv.example", "-http", certifiedHTTP}
	a := startDaemon(t, "a", args...)
	b := startDaemon(t, "b", append(args, "-join", a.gossip)...)
	a.run("", "put", "k", "v", "-tls-ca", f.CA)
	gossiptest.Eventually(t, "b has the write", func() bool {
		out, _, _ := b.run("", "get", "k", "-tls-ca", f.CA)
		return out == "v"
	})
}
