package main

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// certifiedHTTP is the -http of a daemon that serves HTTPS: test certificates are valid for this host.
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
	allow := func(text string) {
		t.Helper()
		if err := os.WriteFile(access, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	allow("# for tests\nread token look\nwrite token change\nwrite cert deployer\nread cert *\n")
	flags := func(name string, more ...string) []string {
		f := files(name)
		return append([]string{"-tls-cert", f.Cert, "-tls-key", f.Key, "-tls-ca", f.CA, "-access", access, "-http", certifiedHTTP}, more...)
	}
	a := startDaemon(t, "a", flags("a")...)
	b := startDaemon(t, "b", flags("b", "-join", a.gossip)...)
	trust := envCA + "=" + filepath.Join(dir, "ca.pem")
	show := func(name string) []string {
		f := files(name)
		return []string{trust, envCert + "=" + f.Cert, envKey + "=" + f.Key}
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
		{[]string{trust, envToken + "=change"}, "put k v1", ""},
		{[]string{trust, envToken + "=look"}, "get k", "v1"},
		{[]string{trust, envToken + "=look"}, "put k v2", "this client has read-only access"},
		{[]string{trust, envToken + "=guess"}, "get k", "a token or a client certificate is needed"},
		{[]string{trust}, "get k", "a token or a client certificate is needed"},
		{show("deployer"), "put k v3", ""},
		{show("anybody"), "get k", "v3"},
		{show("anybody"), "delete k", "this client has read-only access"},
		{nil, "get k", "serves HTTPS: pass its CA certificate with -tls-ca"},
	} {
		got := run(a, tt.env, strings.Fields(tt.args)...)
		if tt.want == "" && got != "" || !strings.Contains(got, tt.want) {
			t.Errorf("%s with %q: %q, want %q", tt.args, tt.env, got, tt.want)
		}
	}
	gossiptest.Eventually(t, "b has it, too", func() error {
		if got := run(b, []string{trust, envToken + "=look"}, "get", "k"); got != "v3" {
			return errAbsent
		}
		return nil
	})
	allow("read token another\n")
	gossiptest.Eventually(t, "the old token is of no use", func() error {
		if got := run(a, []string{trust, envToken + "=look"}, "get", "k"); !strings.Contains(got, "is needed") {
			return errAbsent
		}
		return nil
	})
}

// A daemon does not start if its -access file has a cert rule but there is no -tls-ca.
func TestCertRuleNeedsCA(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "access")
	if err := os.WriteFile(file, []byte("read token look\nwrite cert deployer\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), gossiptest.Timeout) // in case it does start
	defer cancel()
	var stdout, stderr bytes.Buffer
	code := run(ctx, []string{"-name", "a", "-bind", "127.0.0.1:0", "-http", "127.0.0.1:0", "-access", file}, &stdout, &stderr)
	if code != 1 || !strings.Contains(stderr.String(), "line 2: a cert rule needs -tls-ca") {
		t.Errorf("%d, %s%s", code, &stdout, &stderr)
	}
}

func TestWarnIfExposed(t *testing.T) {
	certs := tlsFiles{"c", "k", "ca"}
	for _, tt := range []struct {
		o    options
		want []string
	}{
		{options{bind: "127.0.0.1:1", http: "localhost:1"}, nil},
		{options{bind: "[::1]:1", http: "127.0.0.1:1"}, nil},
		{options{bind: ":1", http: "0.0.0.0:1"}, []string{"set -key-file", "set -access"}},
		{options{bind: "10.0.0.1:1", http: "kv.example:1", keys: [][]byte{{1}}, access: "f"}, []string{"tokens and values are sent unencrypted"}},
		{options{bind: ":1", http: ":1", tls: certs, access: "f"}, nil},
	} {
		var log bytes.Buffer
		warnIfExposed(tt.o, slog.New(slog.NewTextHandler(&log, nil)))
		if got := strings.Count(log.String(), "\n"); got != len(tt.want) {
			t.Errorf("%+v: %d warnings, want %d: %s", tt.o, got, len(tt.want), &log)
		}
		for _, want := range tt.want {
			if !strings.Contains(log.String(), want) {
				t.Errorf("%+v: %s, want %q", tt.o, &log, want)
			}
		}
	}
}
