package main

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

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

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
			save(t, files.CA, ownPEM+readFile(t, issueCert(t, other, "b").CA))
			save(t, access, "read token t\nread cert amy\n")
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
				t.Fatalf("watch: %v, %v", watch, err)
			}
			defer watch.Body.Close()

			switch removed {
			case "token":
				save(t, access, "read cert amy\n")
			case "name":
				save(t, access, "read token t\n")
			case "CA":
				save(t, files.CA, ownPEM)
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
		save(t, f.Cert, asUTF16(strings.ReplaceAll(readFile(t, f.Cert), "\n", "\r\n")))
		save(t, f.Key, "\ufeff# key\n  "+strings.ReplaceAll(readFile(t, f.Key), "\n", "\n  "))
		save(t, f.CA, readFile(t, issueCert(t, gossiptest.NewAuthority(), "b").CA)+"\ufeff"+readFile(t, f.CA))
	}
	save(t, access, "read cert amy\n")
	p := startDaemon(t, "a", "-tls-cert", server.Cert, "-tls-key", server.Key, "-tls-ca", server.CA, "-access", access, "-http", certifiedHTTP)
	members := func() ([]byte, error) {
		cmd := kvCommand(t, p.http, "members")
		cmd.Env = append(cmd.Env, envCA+"="+amy.CA+"\r", envCert+`="`+amy.Cert+`"`, envKey+"= "+amy.Key)
		return cmd.CombinedOutput()
	}
	if out, err := members(); err != nil {
		t.Errorf("members: %v: %s", err, out)
	}
	save(t, amy.CA, string(der.Bytes))
	if out, err := members(); err == nil || !strings.Contains(string(out), amy.CA+": the file is binary") {
		t.Errorf("members with a DER file: %v: %s", err, out)
	}
}
