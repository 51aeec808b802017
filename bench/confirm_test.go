package main

import (
	"bytes"
	"os"
	"strings"
	"testing"
)

// A short run has a line for each way to wait, with and without a store, and leaves no files.
func TestConfirm(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var out, errs bytes.Buffer
	if code := run(t.Context(), []string{"confirm", "-dir", dir, "-nodes", "3", "-duration", "1ms"}, &out, &errs); code != 0 {
		t.Fatalf("exit status %d: %s", code, &errs)
	}
	for _, want := range []string{"at once", "when 2 nodes have it", "when a majority has it", "when all have it", "when the next node shows it"} {
		if strings.Count(out.String(), want) != 2 {
			t.Errorf("want %q twice in\n%s", want, &out)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%d files are left, error %v", len(left), err)
	}
	if code := run(t.Context(), []string{"confirm", "-nodes", "1"}, &out, &errs); code != 2 {
		t.Errorf("-nodes 1: exit status %d, want 2", code)
	}
}
