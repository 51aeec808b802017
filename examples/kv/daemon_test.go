package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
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
	file := filepath.Join(t.TempDir(), "access")
	kvtest.WriteFile(t, file, "write token change\n")
	always := []string{"localhost:1", "127.0.0.2", "[::1]", "[::1]:80"}
	listed := []string{"kv.invalid", "KV.invalid.:8080"}
	others := []string{"other.invalid", "kv.invalid.other.invalid", "sub.kv.invalid:80", "127.0.0.1.invalid"}
	all := slices.Concat(always, listed, others)
	for _, tt := range []struct{ flags, allowed []string }{
		{nil, always},
		{[]string{"-allow-host", "kv.invalid"}, slices.Concat(always, listed)},
		{[]string{"-allow-host", "kv.invalid", "-access", "anyone"}, slices.Concat(always, listed)},
		{[]string{"-access", "anyone"}, all},
		{[]string{"-access", file}, all},
	} {
		addr, _ := serveDaemon(t, tt.flags...)
		for _, host := range all {
			allowed := slices.Contains(tt.allowed, host)
			for _, request := range []string{"GET /v1/kv", "GET /", "PUT /v1/kv/k"} {
				method, path, _ := strings.Cut(request, " ")
				got, _, _ := kvtest.Do(t, method, "http://"+addr+path, nil, "Host", host, "Authorization", "Bearer change")
				if allowed && got/100 != 2 || !allowed && got != 403 {
					t.Errorf("kv %q: %s for %s = %d, want allowed = %t", tt.flags, request, host, got, allowed)
				}
			}
		}
	}
}

// An access file named anyone must not turn into an open API.
func TestAccessFileNamedAnyone(t *testing.T) {
	t.Chdir(t.TempDir())
	kvtest.WriteFile(t, "anyone", "read token look\n")
	if _, err := parseFlags([]string{"-access", "anyone"}); !kvtest.ErrorHas(err, "./anyone") {
		t.Errorf("got %v, want an error that suggests ./anyone", err)
	}
}

// The daemon exits before it opens its gossip port.
func TestReachableGossipNeedsKey(t *testing.T) {
	for _, flags := range [][]string{{"-advertise", "192.0.2.1:7946"}, {"-advertise", "192.0.2.1:7946", "-key", ""}} {
		ctx, cancel := context.WithTimeout(t.Context(), gossiptest.Timeout) // in case it does start
		var stderr bytes.Buffer
		code := run(ctx, append(flags, "-name", "a", "-bind", "127.0.0.1:0", "-http", "127.0.0.1:0"), io.Discard, &stderr)
		cancel()
		for _, want := range []string{"-key-file", "openssl rand", "-key plain"} {
			if code != exitInvalid || !strings.Contains(stderr.String(), want) {
				t.Errorf("kv %q = %d, %q; want 2 and %q", flags, code, &stderr, want)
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
		{options{bind: ":1", http: "0.0.0.0:1", keys: [][]byte{nil}, anyone: true}, []string{"set -key-file", "an -access file"}},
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
