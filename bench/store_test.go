package main

import (
	"bytes"
	"os"
	"strings"
	"testing"
)

// A short run has a line for everything that is compared, and leaves no files.
func TestStore(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var out, errs bytes.Buffer
	if code := run(t.Context(), []string{"store", "-dir", dir, "-duration", "1ms", "-n", "100"}, &out, &errs); code != 0 {
		t.Fatalf("exit status %d: %s", code, &errs)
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
	if code := run(t.Context(), []string{"store", "-n", "0"}, &out, &errs); code != 2 {
		t.Errorf("-n 0: exit status %d, want 2", code)
	}
}
