//go:build long || race

package main

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/insecure-scuttlebutt/scuttlebutt/gossip/gossiptest"
)

func TestTimedRuns(t *testing.T) {
	t.Parallel()
	checkRuns(t, []runCase{
		{"go.sum", []string{"-n", "3", "-for", "2s"}, `^converged: 3 nodes, [1-9]\d+ keys, \d+ ms after the last write$`},
		{"repeated input", []string{"-n", "3", "-rate", "700", "-for", "3s", "-input", writeInput(t, "a b c d\n\nlonely\na x\n")},
			`^converged: 3 nodes, 3 keys, \d+ ms after the last write$`},
		// The run plans three writes. On a busy machine its time may be up before the last.
		{"part of the input", []string{"-n", "2", "-rate", "1", "-for", "3s"},
			`^converged: 2 nodes, [1-3] keys, \d+ ms after the last write$`},
	})
}

// The output of -chaos reports every fault and every recovery.
func TestChaos(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), gossiptest.Timeout)
	defer cancel()
	var stdout, stderr bytes.Buffer
	// With -for, a busy machine could spend the whole partition without a write.
	var input strings.Builder
	for i := range 600 {
		fmt.Fprintf(&input, "key%d value\n", i)
	}
	code := run(ctx, []string{"-chaos", "-n", "5", "-rate", "100", "-input", writeInput(t, input.String())}, &stdout, &stderr)
	want := []string{
		`loss on: 20 % of packets and 5 % of connections are lost`, `partition: A is n1 n2, B is n3 n4 n5`,
		`each side has marked the other as failed, \d+ ms after the partition`,
		`healed: the partition blocked [1-9]\d* packets and connections`, `n5 crashes`, `n5 is back with no data`,
		`loss off: [1-9]\d* packets and connections were lost`, `converged: 5 nodes, \d+ keys, \d+ ms after the last write\n$`,
	}
	if code != 0 || stderr.Len() > 0 || !regexp.MustCompile(`(?s)`+strings.Join(want, `\n.*`)).Match(stdout.Bytes()) {
		t.Fatalf("cluster -chaos = %d, want 0 and %q; it wrote\n%s%s", code, want, &stdout, &stderr)
	}
	for _, what := range []string{
		"all nodes have caught up, \\d+ ms after the partition healed", "all nodes see each other again, \\d+ ms after the partition healed",
		"all nodes have caught up, \\d+ ms after the restart of n5",
	} {
		if !regexp.MustCompile(what).Match(stdout.Bytes()) {
			t.Errorf("the output does not match %q:\n%s", what, &stdout)
		}
	}
	// Late in the partition, each side is missing the other's writes and sees only its own members.
	behind := make(map[string]time.Duration)
	seen := map[string]int{"A": 5, "B": 5}
	for row := range strings.Lines(stdout.String()) {
		if f := strings.Fields(row); len(f) == 15 && f[13] == "side" {
			d, err := time.ParseDuration(f[10])
			if err != nil {
				t.Fatalf("%q: %v", row, err)
			}
			behind[f[14]] = max(behind[f[14]], d)
			n, _ := strconv.Atoi(f[12])
			seen[f[14]] = min(seen[f[14]], n)
		}
	}
	if behind["A"] < time.Second || behind["B"] < time.Second {
		t.Errorf("behind by %v in a partition of 2 s, want more than 1 s on both sides:\n%s", behind, &stdout)
	}
	if seen["A"] > 2 || seen["B"] > 3 {
		t.Errorf("members seen = %v, want 2 on side A and 3 on side B:\n%s", seen, &stdout)
	}
	t.Logf("\n%s", &stdout)
}

// The whole command draws on a terminal that is resized during the run.
func TestRunOnTerminal(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), gossiptest.Timeout)
	defer cancel()
	ft := &fakeTerminal{t: t, cols: 130, rows: 40}
	ft.onWrite = func(n int) {
		if n == 1 {
			ft.cols, ft.rows = 120, 30
		}
	}
	var stderr bytes.Buffer
	code := run(ctx, []string{"-n", "3", "-for", "3s"}, ft, &stderr)
	if code != 0 || stderr.Len() > 0 {
		t.Fatalf("run = %d, %q; want 0 and no error", code, stderr.String())
	}
	// The second frame clears the resized screen, and all later ones are drawn in place.
	frames := ft.writes - 1 // the last write is the result
	if frames < 3 || ft.ups != frames-2 || ft.clears != 1 {
		t.Errorf("got %d frames, %d drawn in place, and %d clears; want at least 3, all but 2, and 1", frames, ft.ups, ft.clears)
	}
	// One complete frame remains, with the result below it.
	want := `^ *\d+\.\ds  3 nodes, \d+ keys, a write every \S+ for 3s

node  state    keys  lacks .* behind clean seen  last \d+ s
n1    up     .* 0 .*clean    3 .*
n2    up     .* 0 .*clean    3 .*
n3    up     .* 0 .*clean    3 .*·.*

▁ .*
lacks.*
in, .*

 +\d+s  n3 crashes
 +\d+s  n3 is back with no data
 +\d+s  all nodes have caught up, \d+ ms after the restart of n3
converged: 3 nodes, \d+ keys, \d+ ms after the last write
$`
	if !regexp.MustCompile(want).MatchString(ft.String()) {
		t.Errorf("the screen shows\n%swant\n%s", ft, want)
	}
}
