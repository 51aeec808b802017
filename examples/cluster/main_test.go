package main

import (
	"bytes"
	"context"
	"flag"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
	"github.com/insecure-scuttlebutt/scuttlebutt/model"
)

func TestMain(m *testing.M) {
	// The runs mostly wait, so all of them run at once unless -parallel says otherwise.
	flag.Set("test.parallel", "16")
	os.Unsetenv("NO_COLOR")
	goleak.VerifyTestMain(m,
		// A probe that is in flight when memberlist stops ends after its own timeout.
		goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode"))
}

// checkRun runs the command, and checks that it succeeds and prints lines that match the patterns,
// in order. The last pattern must match the last line. It returns the output.
func checkRun(t *testing.T, args string, patterns ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), gossiptest.Timeout)
	defer cancel()

	var stdout, stderr bytes.Buffer
	code := run(ctx, strings.Fields(args), &stdout, &stderr)
	want := regexp.MustCompile(`(?s)` + strings.Join(patterns, `\n.*`) + `\n$`)
	if code != 0 || stderr.Len() > 0 || !want.Match(stdout.Bytes()) {
		t.Fatalf("cluster %s = %d, want 0 and %q; it wrote\n%s%s", args, code, patterns, &stdout, &stderr)
	}
	return stdout.String()
}

func TestRun(t *testing.T) {
	t.Parallel()
	checkRun(t, "-n 2 -for 100ms",
		`n2 crashes`,
		`n2 is back with no data`,
		`n2 has caught up, \d+ ms after its restart`,
		`n2    up       137      0     2 +\d+`,
		`converged: 2 nodes, 137 keys, \d+ ms after the last write`)
}

// The verdict depends on the contents of every node's map.
func TestConverged(t *testing.T) {
	t.Parallel()
	d := newDemo(options{nodes: 2}, io.Discard)
	for _, m := range d.members {
		// Without seeds, each node keeps its data to itself.
		if err := m.start(t.Context(), nil, nil); err != nil {
			t.Fatal(err)
		}
		defer m.node.Close()
	}
	d.want = map[string]string{"a": "1"}

	first, second := d.members[0].data, d.members[1].data
	for _, tt := range []struct {
		name       string
		data       *model.Map[string]
		key, value string
		want       bool
	}{
		{"a missing key", first, "a", "1", false},
		{"another value", second, "a", "2", false},
		{"the same data", second, "a", "1", true},
		{"an extra key", first, "b", "1", false},
	} {
		if err := tt.data.Set(t.Context(), tt.key, tt.value); err != nil {
			t.Fatal(err)
		}
		if got := d.converged(); got != tt.want {
			t.Errorf("with %s, converged = %t, want %t", tt.name, got, tt.want)
		}
	}
}

func TestInterrupted(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	// Interrupt the run when it prints the first table, at which point all nodes are running.
	stdout := writerFunc(func(p []byte) (int, error) {
		if bytes.Contains(p, []byte("n2    up")) {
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
		{"-rate", "-1"}, {"-chaos=x"}, {"-rate", "NaN"}, {"-rate", "1e6"},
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

func TestFlags(t *testing.T) {
	for _, tt := range []struct {
		args    string
		want    options
		warning string
	}{
		{"", options{nodes: 5, writes: numKeys, interval: 10 * time.Second / numKeys}, ""},
		{"-chaos", options{nodes: 5, writes: numKeys, interval: 20 * time.Second / numKeys, chaos: true}, ""},
		{"-for 1.5d -rate 2", options{nodes: 5, writes: 36 * 3600 * 2, interval: time.Second / 2}, ""},
		{"-for 1s -rate 0.1", options{nodes: 5, writes: 1, interval: time.Second}, ""},
		{"-n 3 -n 4 -rate 1", options{nodes: 4, writes: 10, interval: time.Second},
			"cluster: warning: -n is given more than once; only the last value is used\n"},
	} {
		var stderr bytes.Buffer
		got, err := parseFlags(strings.Fields(tt.args), io.Discard, &stderr)
		if err != nil || got != tt.want || stderr.String() != tt.warning {
			t.Errorf("parseFlags(%q) = %+v, %v, warning %q; want %+v, %q", tt.args, got, err, &stderr, tt.want, tt.warning)
		}
	}
}
