package main

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestFlagWarnings(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "bundle.js"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	var stderr bytes.Buffer
	addrs, _, err := parseFlags([]string{"-page", "other", "-page", dir, "-http", "127.0.0.1:1, 127.0.0.1:2 [::1]:3,"}, io.Discard, &stderr)
	if want := []string{"127.0.0.1:1", "127.0.0.1:2", "[::1]:3"}; err != nil || !slices.Equal(addrs, want) {
		t.Errorf("got %q, %v; want %q", addrs, err, want)
	}
	if want := "board: warning: -page is given more than once; only the last value is used\n"; stderr.String() != want {
		t.Errorf("warnings = %q, want %q", &stderr, want)
	}
}
