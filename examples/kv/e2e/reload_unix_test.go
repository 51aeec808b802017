//go:build (long || race) && unix

package e2e

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/insecure-scuttlebutt/scuttlebutt/examples/kv/internal/kvtest"
	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

// A failed reload shows in the log, the status, and a metric, until the file is fixed.
func TestFailedReloadIsVisible(t *testing.T) {
	t.Parallel()
	for _, source := range []string{"access", "key-file", "tls", "tls without a CA"} {
		t.Run(source, func(t *testing.T) {
			t.Parallel()
			ca, dir := gossiptest.NewAuthority(), t.TempDir()
			files, access, keys := issueCert(t, ca, "a"), filepath.Join(dir, "access"), filepath.Join(dir, "key")
			kvtest.WriteFile(t, access, "read token t\n")
			kvtest.WriteFile(t, keys, oldKey+"\n")
			args := []string{"-tls-cert", files.Cert, "-tls-key", files.Key, "-access", access, "-key-file", keys, "-http", certifiedHTTP}
			if source == "tls" {
				args = append(args, "-tls-ca", files.CA)
			}
			p := startDaemon(t, "a", args...)
			fetch := func(path string) string {
				s, err := dialSession(p.http, &tls.Config{RootCAs: ca.Pool()}, "t")
				if err != nil {
					t.Fatal(err)
				}
				defer s.Close()
				resp, err := s.get(path)
				if err != nil {
					t.Fatal(err)
				}
				defer resp.Body.Close()
				body, err := io.ReadAll(resp.Body)
				if err != nil || resp.StatusCode != http.StatusOK {
					t.Fatalf("GET %s: %s, %v: %s", path, resp.Status, err, body)
				}
				return string(body)
			}
			label, file := strings.Fields(source)[0], files.Cert
			if label != "tls" {
				file = map[string]string{"access": access, "key-file": keys}[label]
			}
			check := func(failed int) {
				t.Helper()
				if status := fetch("/v1/status"); min(strings.Count(status, file+": line "), 1) != failed {
					t.Errorf("want %d failed reloads in the status: %s", failed, status)
				}
				if want := fmt.Sprintf("source=%q} %d\n", label, failed); !strings.Contains(fetch("/metrics"), want) {
					t.Errorf("the metrics lack %q", want)
				}
			}
			good := readFile(t, file)
			p.rewriteAndReload(file, good+"-----BEGIN CERTIFICATE-----\n", "could not reload all files")
			check(1)
			if !strings.Contains(p.Stderr.String(), file+": line ") {
				t.Error("the log does not name the file and the line")
			}
			p.rewriteAndReload(file, good, "and reloaded all files")
			check(0)
		})
	}
}

// A daemon survives SIGHUP while it starts, and the loss of the reader of its log. Its access file
// is a pipe, which holds up the start and can be read only once.
func TestDaemonSurvivesSignals(t *testing.T) {
	t.Parallel()
	access := filepath.Join(t.TempDir(), "access")
	if err := syscall.Mkfifo(access, 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := kvCommand(t, "", "-name", "a", "-bind", "127.0.0.1:0", "-http", "127.0.0.1:0", "-access", access)
	cmd.Stderr = brokenPipe(t)
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var rules *os.File
	gossiptest.Eventually(t, "the daemon opens the access file", func() (err error) {
		rules, err = os.OpenFile(access, os.O_WRONLY|syscall.O_NONBLOCK, 0)
		return err
	})
	cmd.Process.Signal(syscall.SIGHUP)
	rules.WriteString("write token t\n")
	rules.Close()

	line, _ := bufio.NewReader(stdout).ReadString('\n')
	if _, addr, ok := strings.Cut(strings.TrimSpace(line), "http="); ok {
		put := kvCommand(t, addr, "put", "k", "v", "-timeout", gossiptest.Timeout.String())
		put.Env = append(put.Env, "KV_TOKEN=t\r\n")
		if out, err := put.CombinedOutput(); err != nil {
			t.Errorf("put: %v: %s", err, out)
		}
	}
	cmd.Process.Signal(syscall.SIGTERM) // the daemon logs that it is leaving
	if err := cmd.Wait(); err != nil {
		t.Errorf("the daemon printed %q and ended with %v, want status 0", line, err)
	}
}

func TestCommandEndsQuietlyOnClosedPipe(t *testing.T) {
	t.Parallel()
	var stderr bytes.Buffer
	cmd := kvCommand(t, startDaemon(t, "a").http, "members", "-timeout", gossiptest.Timeout.String())
	cmd.Stdout, cmd.Stderr = brokenPipe(t), &stderr
	if err := cmd.Run(); !kvtest.ErrorHas(err, "signal: broken pipe") || stderr.Len() > 0 {
		t.Errorf("ended with %v and wrote %q, want SIGPIPE and nothing", err, &stderr)
	}
}

// brokenPipe returns the writing end of a pipe that has no reader.
func brokenPipe(t *testing.T) *os.File {
	t.Helper()
	syscall.ForkLock.RLock() // a child of a parallel test would hold the reading end until its exec
	defer syscall.ForkLock.RUnlock()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	r.Close()
	t.Cleanup(func() { w.Close() })
	return w
}
