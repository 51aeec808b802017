package main

import (
	"bytes"
	"context"
	"flag"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func TestMain(m *testing.M) {
	// The runs mostly wait, so all of them run at once unless -parallel says otherwise.
	flag.Set("test.parallel", "16")
	os.Unsetenv("NO_COLOR")
	goleak.VerifyTestMain(m,
		// A probe that is in flight when memberlist stops ends after its own timeout.
		goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode"))
}

func writeInput(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "input")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestRun(t *testing.T) {
	t.Parallel()
	checkRuns(t, []runCase{
		{"a file", []string{"-n", "2", "-rate", "1000", "-input", writeInput(t, "a b c d\n\nlonely\na x\n a  b\tlater \n")},
			`^converged: 2 nodes, 3 keys, \d+ ms after the last write$`},
	})
}

type runCase struct {
	name string
	args []string
	want string // the last line
}

// checkRuns checks that each run restarts a node, and converges.
func checkRuns(t *testing.T, tests []runCase) {
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), gossiptest.Timeout)
			defer cancel()
			var stdout, stderr bytes.Buffer
			code := run(ctx, tt.args, &stdout, &stderr)
			lines := strings.Split(strings.TrimSpace(stdout.String()), "\n")
			last := lines[len(lines)-1]
			if code != 0 || stderr.Len() > 0 || !regexp.MustCompile(tt.want).MatchString(last) {
				t.Fatalf("cluster %q = %d, want 0 and %s; it wrote\n%s%s", tt.args, code, tt.want, &stdout, &stderr)
			}
			if !strings.Contains(stdout.String(), "crashes") || !strings.Contains(stdout.String(), "is back") {
				t.Errorf("no node was stopped and brought back:\n%s", &stdout)
			}
			t.Log(last)
		})
	}
}

func TestInterrupted(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	// Interrupt the run when it prints the header, at which point all nodes are running.
	stdout := writerFunc(func(p []byte) (int, error) {
		if bytes.Contains(p, []byte("keys")) {
			cancel()
		}
		return len(p), nil
	})
	var stderr bytes.Buffer
	if code := run(ctx, []string{"-n", "2", "-for", "1h"}, stdout, &stderr); code != 130 || stderr.String() != "cluster: interrupted\n" {
		t.Errorf("interrupted run = %d, %q; want 130 and one line", code, stderr.String())
	}
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestBadFlags(t *testing.T) {
	for _, args := range [][]string{
		{"-nonsense"}, {"more"}, {"-n", "1"}, {"-n", "1000"}, {"-n", "x"}, {"-for", "0s"}, {"-for", "-1s"}, {"-for", "10"},
		{"-rate", "-1"}, {"-chaos=x"}, {"-rate", "NaN"}, {"-input", "no such file"}, {"-input", writeInput(t, "\n \n")}, {"-input", t.TempDir()},
	} {
		var stdout, stderr bytes.Buffer
		code := run(t.Context(), args, &stdout, &stderr)
		if code != 2 || stdout.Len() > 0 || strings.Count(stderr.String(), "\n") != 1 {
			t.Errorf("cluster %q = %d, stdout %q, stderr %q; want 2 and one line", args, code, &stdout, &stderr)
		}
	}
	var stdout, stderr bytes.Buffer
	if code := run(t.Context(), []string{"-help"}, &stdout, &stderr); code != 0 || !strings.Contains(stdout.String(), "-rate") {
		t.Errorf("cluster -help = %d, %q, %q; want 0 and the flags", code, &stdout, &stderr)
	}
}

func TestFlagWarnings(t *testing.T) {
	var stderr bytes.Buffer
	o, err := parseFlags([]string{"-input", "", "-chaos", "-n", "3", "-n", "4", "-for", "1.5d"}, io.Discard, &stderr)
	if err != nil || o.nodes != 4 || o.duration != 36*time.Hour {
		t.Errorf("got %d nodes, duration %v, %v; want 4 and 36h", o.nodes, o.duration, err)
	}
	if want := "cluster: warning: -input has an empty value\ncluster: warning: -n is given more than once; only the last value is used\n"; stderr.String() != want {
		t.Errorf("warnings = %q, want %q", &stderr, want)
	}
}
