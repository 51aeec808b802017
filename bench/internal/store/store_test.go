package store

import (
	"bytes"
	"io"
	"os"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/insecure-scuttlebutt/scuttlebutt/bench/internal/cluster"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction(cluster.ProbeGoroutine))
}

// A short run prints a row for each backend and measurement, and leaves no files.
func TestStore(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var out bytes.Buffer
	if err := Run(t.Context(), []string{"-dir", dir, "-duration", "1ms", "-n", "100"}, &out, io.Discard); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"disk: append and sync", "node, SyncAlways", "node, SyncInterval", "node without a store", "bbolt", "seconds",
		"MB/s", "until another node has it", "beside a snapshot"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, &out)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%d files are left, error %v", len(left), err)
	}
}

// A short run prints a row for each way of waiting, with and without stores, and leaves no files.
func TestConfirm(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var out bytes.Buffer
	if err := RunConfirm(t.Context(), []string{"-dir", dir, "-nodes", "3", "-duration", "1ms"}, &out, io.Discard); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"at once", "when 2 nodes have it", "when a majority has it", "when all have it", "when the next node shows it"} {
		if strings.Count(out.String(), want) != 2 {
			t.Errorf("want %q twice in\n%s", want, &out)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%d files are left, error %v", len(left), err)
	}
}
