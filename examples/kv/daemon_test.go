package main

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/internal/proctest"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/flagutil"
	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func TestMayLoseKeys(t *testing.T) {
	for _, tt := range []struct {
		err  error
		want bool
	}{
		{fmt.Errorf("%w: %w", gossip.ErrNotHandedOver, context.DeadlineExceeded), true},
		{fmt.Errorf("close: %w", gossip.ErrNotDurable), true},
		{fmt.Errorf("%w: %w", gossip.ErrClosed, gossip.ErrNameTaken), true},
		{fmt.Errorf("leave: %w", context.DeadlineExceeded), false},
	} {
		if got := mayLoseKeys(tt.err); got != tt.want {
			t.Errorf("mayLoseKeys(%q) = %t, want %t", tt.err, got, tt.want)
		}
	}
}

// serveDaemon runs a complete daemon in this process, and returns its HTTP address and its log.
func serveDaemon(t *testing.T, flags ...string) (addr string, log *proctest.Buffer) {
	t.Helper()
	o, err := parseFlags(append([]string{"-name", "a", "-bind", "127.0.0.1:0", "-http", "127.0.0.1:0"}, flags...))
	if err != nil {
		t.Fatal(err)
	}
	log = new(proctest.Buffer)
	ctx, cancel := context.WithCancel(t.Context())
	t.Cleanup(cancel)
	d, err := start(ctx, o, o.newLogger(log))
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- d.serve(ctx) }()
	t.Cleanup(func() { <-done })
	return d.listener.Addr().String(), log
}

func TestAllowHost(t *testing.T) {
	t.Parallel()
	open, _ := serveDaemon(t)
	strict, _ := serveDaemon(t, "-allow-host", "kv.invalid")
	for host, allowed := range map[string]bool{
		"kv.invalid": true, "KV.invalid.:8080": true, "localhost:1": true, "127.0.0.2": true, "[::1]": true, "[::1]:80": true,
		"other.invalid": false, "kv.invalid.other.invalid": false, "sub.kv.invalid:80": false, "127.0.0.1.invalid": false,
	} {
		for _, request := range []string{"GET /v1/kv", "GET /", "PUT /v1/kv/k"} {
			method, path, _ := strings.Cut(request, " ")
			if got, _, _ := kvtest.Do(t, method, "http://"+strict+path, nil, "Host", host); allowed && got/100 != 2 || !allowed && got != 403 {
				t.Errorf("%s for %s = %d, want allowed = %t", request, host, got, allowed)
			}
			if got, _, _ := kvtest.Do(t, method, "http://"+open+path, nil, "Host", host); got/100 != 2 {
				t.Errorf("%s for %s without -allow-host = %d, want success", request, host, got)
			}
		}
	}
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
	if code != exitInvalid || !strings.Contains(stderr.String(), "line 2: a cert rule needs -tls-ca") {
		t.Errorf("got exit %d, %q, %q; want 2 and an error about line 2", code, &stdout, &stderr)
	}
}

func TestWarnIfExposed(t *testing.T) {
	certs := flagutil.TLSFiles{Cert: "c", Key: "k", CA: "ca"}
	for _, tt := range []struct {
		o    options
		want []string
	}{
		{options{bind: "127.0.0.1:1", http: "localhost:1"}, nil},
		{options{bind: "[::1]:1", http: "127.0.0.1:1"}, nil},
		{options{bind: ":1", http: "0.0.0.0:1"}, []string{"set -key-file", "set -access"}},
		{options{bind: "10.0.0.1:1", http: "kv.example:1", keys: [][]byte{{1}}, access: "f"}, []string{"tokens and values are sent unencrypted"}},
		{options{bind: ":1", http: "localhost:1", keys: [][]byte{{1}, nil}}, []string{"can join"}},
		{options{bind: ":1", http: ":1", tls: certs, access: "f"}, nil},
	} {
		var log bytes.Buffer
		warnIfExposed(tt.o, slog.New(slog.NewTextHandler(&log, nil)))
		if got := strings.Count(log.String(), "\n"); got != len(tt.want) {
			t.Errorf("%+v: %d warnings, want %d: %s", tt.o, got, len(tt.want), &log)
		}
		for _, want := range tt.want {
			if !strings.Contains(log.String(), want) {
				t.Errorf("%+v: logged %q, want %q in it", tt.o, &log, want)
			}
		}
	}
}

func TestFlagWarningsAreLogged(t *testing.T) {
	t.Parallel()
	_, log := serveDaemon(t, "-access", "")
	if want := `level=WARN msg="-access has an empty value`; !strings.Contains(log.String(), want) {
		t.Errorf("log = %q, want %q in it", log, want)
	}
}
