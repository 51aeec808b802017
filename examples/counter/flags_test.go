package main

import (
	"bytes"
	"io"
	"slices"
	"testing"
)

func TestFlagWarnings(t *testing.T) {
	var stderr bytes.Buffer
	cfg, _, err := parseFlags([]string{"-join", "", "-join", "a:1, b:2,", "-join", "c:3 d", "-name", "x", "-name", "y"}, io.Discard, &stderr)
	if want := []string{"a:1", "b:2", "c:3", "d"}; err != nil || !slices.Equal(cfg.Join, want) || cfg.Name != "y" {
		t.Errorf("got seeds %q, name %q, %v; want %q and y", cfg.Join, cfg.Name, err, want)
	}
	if want := "counter: warning: -join has an empty value\ncounter: warning: -name is given more than once; only the last value is used\n"; stderr.String() != want {
		t.Errorf("warnings = %q, want %q", &stderr, want)
	}
}
