//go:build long

package store

import (
	"context"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction(cluster.ProbeGoroutine))
}

// runShort runs a subcommand for a millisecond per measurement, checks that it leaves no files,
// and returns its output.
func runShort(t *testing.T, run func(context.Context, []string, io.Writer, io.Writer) error, args ...string) string {
	t.Helper()
	dir := t.TempDir()
	var out strings.Builder
	if err := run(t.Context(), append(args, "-dir", dir, "-duration", "1ms"), &out, io.Discard); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("after the run, ReadDir(-dir) = %v, %v; want no files", left, err)
	}
	return out.String()
}

func TestStore(t *testing.T) {
	t.Parallel()
	out := runShort(t, Run, "-n", "100")
	for _, want := range []string{"disk: append and sync", "node, SyncAlways", "node, SyncInterval", "node without a store", "bbolt", "seconds",
		"MB/s", "until another node has it", "during a snapshot", "bbolt, NoSync"} {
		if !strings.Contains(out, want) {
			t.Errorf("output lacks %q:\n%s", want, out)
		}
	}
}

func TestConfirm(t *testing.T) {
	t.Parallel()
	out := runShort(t, RunConfirm, "-nodes", "3")
	for _, row := range []string{"at once", "when 2 nodes have it", "when a majority has it", "when all have it", "when the next node shows it"} {
		if got := strings.Count(out, row); got != 2 {
			t.Errorf("output has %d rows %q, want 2 (with and without stores):\n%s", got, row, out)
		}
	}
}

func TestCrowd(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	if err := RunCrowd(t.Context(), []string{"-callers", "2", "-duration", "1ms"}, &out, io.Discard); err != nil {
		t.Fatal(err)
	}

	for _, call := range []string{"Set", "Set and Confirm", "Watch"} {
		for _, called := range []string{"measured", "control"} {
			row := regexp.MustCompile(`(?m)^` + call + ` +` + called + `( +[\d,.]+){5}$`)
			if !row.MatchString(out.String()) {
				t.Errorf("output has no row that matches %q:\n%s", row, &out)
			}
		}
	}
}
